// This file decodes YAML strictly into Kubernetes' API types.

package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	policyv1 "k8s.io/api/policy/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kjson "sigs.k8s.io/json"
	"sigs.k8s.io/yaml"
)

// object is a decoded Kubernetes object, with its kind and name.
type object struct {
	kind, name string
	value      any
}

// constructors maps "apiVersion kind" to a constructor, for each kind that deploy/ uses. Any other
// kind is an error.
var constructors = map[string]func() metav1.Object{
	"apps/v1 StatefulSet":                      func() metav1.Object { return &appsv1.StatefulSet{} },
	"batch/v1 CronJob":                         func() metav1.Object { return &batchv1.CronJob{} },
	"batch/v1 Job":                             func() metav1.Object { return &batchv1.Job{} },
	"networking.k8s.io/v1 NetworkPolicy":       func() metav1.Object { return &networkingv1.NetworkPolicy{} },
	"policy/v1 PodDisruptionBudget":            func() metav1.Object { return &policyv1.PodDisruptionBudget{} },
	"rbac.authorization.k8s.io/v1 Role":        func() metav1.Object { return &rbacv1.Role{} },
	"rbac.authorization.k8s.io/v1 RoleBinding": func() metav1.Object { return &rbacv1.RoleBinding{} },
	"v1 ConfigMap":                             func() metav1.Object { return &corev1.ConfigMap{} },
	"v1 PersistentVolumeClaim":                 func() metav1.Object { return &corev1.PersistentVolumeClaim{} },
	"v1 Service":                               func() metav1.Object { return &corev1.Service{} },
	"v1 ServiceAccount":                        func() metav1.Object { return &corev1.ServiceAccount{} },
}

// decodeObject decodes one document as the API server does with fieldValidation=Strict. Field names
// are case-sensitive, and unknown or duplicate fields are errors.
func decodeObject(text []byte) (object, error) {
	var typeMeta metav1.TypeMeta
	if err := yaml.Unmarshal(text, &typeMeta); err != nil {
		return object{}, err
	}
	id := typeMeta.APIVersion + " " + typeMeta.Kind
	newObject, known := constructors[id]
	if !known {
		return object{}, fmt.Errorf("%s: not a kind that is known here", id)
	}
	content, err := yaml.YAMLToJSONStrict(text)
	if err != nil {
		return object{}, fmt.Errorf("%s: %w", id, err)
	}
	value := newObject()
	strictErrs, err := kjson.UnmarshalStrict(content, value)
	if err = errors.Join(append(strictErrs, err)...); err != nil {
		return object{}, fmt.Errorf("%s %s: %w", id, value.GetName(), err)
	}
	if value.GetName() == "" {
		return object{}, fmt.Errorf("%s: it has no name", id)
	}
	return object{typeMeta.Kind, value.GetName(), value}, nil
}

var documentSeparator = regexp.MustCompile(`(?m)^---\s*$`)

// decodeSourceFiles decodes each YAML file in dir and in the two subdirectories that the default
// kustomization includes, and returns all errors. The other subdirectories have patches, which are
// not complete objects. It skips each kustomization.yaml, which kustomize itself reads strictly.
func decodeSourceFiles(dir string) error {
	var files []string
	var errs []error
	for _, subdir := range []string{".", "first-start", "network-policy"} {
		found, err := filepath.Glob(filepath.Join(dir, subdir, "*.yaml"))
		files = append(files, found...)
		errs = append(errs, err)
	}
	for _, file := range files {
		if filepath.Base(file) == "kustomization.yaml" {
			continue
		}
		content, err := os.ReadFile(file)
		errs = append(errs, err)
		for _, text := range documentSeparator.Split(string(content), -1) {
			if _, err := decodeObject([]byte(text)); err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", filepath.Base(file), err))
			}
		}
	}
	return errors.Join(errs...)
}
