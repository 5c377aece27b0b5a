// Command manifests builds a kustomization and validates every object against Kubernetes' API
// types. Unknown fields, values of the wrong type and references to missing objects are errors.
// It prints the objects as a JSON list.
//
//	manifests [-given ConfigMap/name,...] DIR
//
// If arguments follow DIR, it instead runs them as a kubectl command, against the stateful set of
// DIR with -ready pods.
//
// The exit status is 0 for success, 1 if the manifests or the command fail, and 2 for wrong usage.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	"sigs.k8s.io/kustomize/api/krusty"
	"sigs.k8s.io/kustomize/kyaml/filesys"
)

func main() {
	given := flag.String("given", "",
		"objects that the operator creates, as `Kind/name`, separated by commas")
	ready := flag.Int("ready", 0, "`count` of pods that are ready for kubectl")
	flag.Parse()
	if flag.NArg() < 1 {
		flag.Usage()
		os.Exit(2)
	}
	objects, err := buildKustomization(flag.Arg(0))
	if err == nil {
		err = validate(objects, strings.Split(*given, ","))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	if flag.NArg() > 1 {
		if err := runKubectlOnEachSet(objects, *ready, flag.Args()[1:]); err != nil {
			os.Exit(1)
		}
		return
	}
	if err := printObjects(objects); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
}

// runKubectlOnEachSet runs a kubectl command against each stateful set, and returns the result of
// the last run.
func runKubectlOnEachSet(objects []object, readyPods int, args []string) error {
	var err error
	for _, object := range objects {
		if set, isSet := object.value.(*appsv1.StatefulSet); isSet {
			err = runKubectl(set, readyPods, args)
		}
	}
	return err
}

// printObjects prints the objects as an indented JSON list.
func printObjects(objects []object) error {
	values := make([]any, len(objects))
	for i, object := range objects {
		values[i] = object.value
	}
	encoder := json.NewEncoder(os.Stdout)
	encoder.SetIndent("", "  ")
	return encoder.Encode(values)
}

// buildKustomization decodes the objects that `kubectl apply -k` would send. It also decodes the
// source files, because kustomize hides some mistakes.
func buildKustomization(dir string) ([]object, error) {
	options := krusty.MakeDefaultOptions()
	resources, err := krusty.MakeKustomizer(options).Run(filesys.MakeFsOnDisk(), dir)
	if err != nil {
		return nil, err
	}
	errs := []error{decodeSourceFiles(dir)}
	var objects []object
	for _, resource := range resources.Resources() {
		text, err := resource.AsYAML()
		if err != nil {
			return nil, err
		}
		object, err := decodeObject(text)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		objects = append(objects, object)
	}
	return objects, errors.Join(errs...)
}
