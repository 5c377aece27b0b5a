// This file validates the references between objects, and the values that Kubernetes' types do not
// restrict.

package main

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	policyv1 "k8s.io/api/policy/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
)

// validator collects the mistakes that the API server, the scheduler or the kubelet would reject,
// or that would make them wait forever.
type validator struct {
	// names holds "Kind/name" for each object that will exist in the cluster.
	names map[string]bool
	// pods holds the label sets that a selector can match.
	pods []labels.Set
	errs []error
}

// validate returns all mistakes in objects. The given names, in the form "Kind/name", are objects
// that the operator creates separately.
func validate(objects []object, given []string) error {
	v := validator{names: map[string]bool{}}
	for _, name := range given {
		v.names[name] = true
	}
	for _, obj := range objects {
		v.names[obj.kind+"/"+obj.name] = true
		if set, isSet := obj.value.(*appsv1.StatefulSet); isSet {
			v.registerReplicas(set)
		}
	}
	for _, obj := range objects {
		v.checkObject(obj)
	}
	return errors.Join(v.errs...)
}

// registerReplicas records the pods and the volume claims that a stateful set will create.
func (v *validator) registerReplicas(set *appsv1.StatefulSet) {
	v.pods = append(v.pods, set.Spec.Template.Labels)
	for i := range replicaCount(set) {
		podName := fmt.Sprintf("%s-%d", set.Name, i)
		v.pods = append(v.pods, labels.Set{"statefulset.kubernetes.io/pod-name": podName})
		for _, claim := range set.Spec.VolumeClaimTemplates {
			v.names["PersistentVolumeClaim/"+claim.Name+"-"+podName] = true
		}
	}
}

// replicaCount returns the number of pods of a stateful set, which defaults to 1.
func replicaCount(set *appsv1.StatefulSet) int32 {
	if set.Spec.Replicas == nil {
		return 1
	}
	return *set.Spec.Replicas
}

// report records a mistake at a location.
func (v *validator) report(location, format string, arguments ...any) {
	v.errs = append(v.errs, fmt.Errorf("%s: %s", location, fmt.Sprintf(format, arguments...)))
}

// requireObject reports a reference to an object that does not exist.
func (v *validator) requireObject(location, kind, name string) {
	if !v.names[kind+"/"+name] {
		v.report(location, "there is no %s %q", kind, name)
	}
}

// requireOneOf reports an enumerated field with an unknown value. The Go types accept any string.
func requireOneOf[T ~string](v *validator, location, field string, found T, allowed ...T) {
	if !slices.Contains(allowed, found) {
		v.report(location, "%s: expected one of %q, found %q", field, allowed, found)
	}
}

// requireMatchingPod reports a selector that is empty or matches no pod.
func (v *validator) requireMatchingPod(location string, selector labels.Selector) {
	if selector.Empty() || !slices.ContainsFunc(v.pods, func(pod labels.Set) bool { return selector.Matches(pod) }) {
		v.report(location, "the selector %q matches no pod", selector)
	}
}

// checkLabelSelector reports a selector that is invalid or matches no pod.
func (v *validator) checkLabelSelector(location string, selector *metav1.LabelSelector) {
	parsed, err := metav1.LabelSelectorAsSelector(selector)
	if err != nil {
		v.report(location, "%v", err)
		return
	}
	v.requireMatchingPod(location, parsed)
}

// checkObject applies the rules for the kind of obj.
func (v *validator) checkObject(obj object) {
	location := obj.kind + " " + obj.name
	switch value := obj.value.(type) {
	case *appsv1.StatefulSet:
		v.checkStatefulSet(location, value)
	case *batchv1.Job:
		v.checkJob(location, value.Spec)
	case *batchv1.CronJob:
		if len(strings.Fields(value.Spec.Schedule)) != 5 {
			v.report(location, "schedule: expected five fields, found %q", value.Spec.Schedule)
		}
		requireOneOf(v, location, "concurrencyPolicy", value.Spec.ConcurrencyPolicy, "",
			batchv1.AllowConcurrent, batchv1.ForbidConcurrent, batchv1.ReplaceConcurrent)
		v.checkJob(location, value.Spec.JobTemplate.Spec)
	case *corev1.Service:
		v.requireMatchingPod(location, labels.SelectorFromSet(value.Spec.Selector))
	case *corev1.PersistentVolumeClaim:
		v.checkClaim(location, value.Spec)
	case *networkingv1.NetworkPolicy:
		v.checkLabelSelector(location, &value.Spec.PodSelector)
	case *policyv1.PodDisruptionBudget:
		v.checkLabelSelector(location, value.Spec.Selector)
	case *rbacv1.RoleBinding:
		v.requireObject(location, value.RoleRef.Kind, value.RoleRef.Name)
		for _, subject := range value.Subjects {
			v.requireObject(location, subject.Kind, subject.Name)
		}
	}
}

// checkStatefulSet checks the service, policies, selector, claims and pod template of a stateful
// set.
func (v *validator) checkStatefulSet(location string, set *appsv1.StatefulSet) {
	v.requireObject(location, "Service", set.Spec.ServiceName)
	requireOneOf(v, location, "podManagementPolicy", set.Spec.PodManagementPolicy, "",
		appsv1.OrderedReadyPodManagement, appsv1.ParallelPodManagement)
	selector, err := metav1.LabelSelectorAsSelector(set.Spec.Selector)
	if err != nil || selector.Empty() || !selector.Matches(labels.Set(set.Spec.Template.Labels)) {
		v.report(location, "the selector does not match the labels of its own pods")
	}
	requireOneOf(v, location, "restartPolicy", set.Spec.Template.Spec.RestartPolicy, "",
		corev1.RestartPolicyAlways)
	var claims []string
	for _, claim := range set.Spec.VolumeClaimTemplates {
		v.checkClaim(location, claim.Spec)
		claims = append(claims, claim.Name)
	}
	v.checkPod(location, set.Spec.Template.Spec, claims)
}

// checkJob checks the restart policy and the pod template of a job.
func (v *validator) checkJob(location string, job batchv1.JobSpec) {
	pod := job.Template.Spec
	requireOneOf(v, location, "restartPolicy", pod.RestartPolicy, corev1.RestartPolicyNever,
		corev1.RestartPolicyOnFailure)
	v.checkPod(location, pod, nil)
}

// checkClaim requires a size and valid access modes.
func (v *validator) checkClaim(location string, claim corev1.PersistentVolumeClaimSpec) {
	if len(claim.AccessModes) == 0 || claim.Resources.Requests.Storage().IsZero() {
		v.report(location, "a claim needs accessModes and a size")
	}
	for _, mode := range claim.AccessModes {
		requireOneOf(v, location, "accessModes", mode, corev1.ReadWriteOnce,
			corev1.ReadWriteOncePod, corev1.ReadOnlyMany, corev1.ReadWriteMany)
	}
}

// checkPod checks the references and the containers of a pod. The volumes are the names that it may
// mount in addition to its own.
func (v *validator) checkPod(location string, pod corev1.PodSpec, volumes []string) {
	if pod.ServiceAccountName != "" {
		v.requireObject(location, "ServiceAccount", pod.ServiceAccountName)
	}
	for _, volume := range pod.Volumes {
		volumes = append(volumes, volume.Name)
		if source := volume.ConfigMap; source != nil && (source.Optional == nil || !*source.Optional) {
			v.requireObject(location, "ConfigMap", source.Name)
		}
		if source := volume.PersistentVolumeClaim; source != nil {
			v.requireObject(location, "PersistentVolumeClaim", source.ClaimName)
		}
	}
	if affinity := pod.Affinity; affinity != nil && affinity.PodAffinity != nil {
		for _, term := range affinity.PodAffinity.RequiredDuringSchedulingIgnoredDuringExecution {
			v.checkLabelSelector(location, term.LabelSelector)
		}
	}
	if len(pod.Containers) == 0 {
		v.report(location, "no containers")
	}
	for _, container := range slices.Concat(pod.InitContainers, pod.Containers) {
		v.checkContainer(location+" "+container.Name, container, volumes)
	}
}

// envReference matches $(NAME), which Kubernetes replaces with an environment variable.
var envReference = regexp.MustCompile(`\$\(([^)]*)\)`)

// checkContainer checks the image, mounts, environment and readiness probe of a container.
func (v *validator) checkContainer(location string, container corev1.Container, volumes []string) {
	if container.Name == "" || container.Image == "" {
		v.report(location, "a container needs a name and an image")
	}
	for _, mount := range container.VolumeMounts {
		if !slices.Contains(volumes, mount.Name) {
			v.report(location, "there is no volume %q", mount.Name)
		}
		if !strings.HasPrefix(mount.MountPath, "/") {
			v.report(location, "mountPath: expected an absolute path, found %q", mount.MountPath)
		}
	}
	v.checkEnvironment(location, container)
	v.checkReadinessPort(location, container)
}

// checkEnvironment checks the sources of a container's environment variables, and the references
// to them. Kubernetes expands a reference only if the variable is defined before it.
func (v *validator) checkEnvironment(location string, container corev1.Container) {
	for _, source := range container.EnvFrom {
		if source.ConfigMapRef != nil {
			v.requireObject(location, "ConfigMap", source.ConfigMapRef.Name)
		}
	}

	known := map[string]bool{}
	for _, variable := range container.Env {
		v.checkEnvReferences(location, variable.Value, known)
		if known[variable.Name] {
			v.report(location, "the variable %s is there twice", variable.Name)
		}
		known[variable.Name] = true
		if source := variable.ValueFrom; source != nil && source.ConfigMapKeyRef != nil {
			if key := source.ConfigMapKeyRef; key.Optional == nil || !*key.Optional {
				v.requireObject(location, "ConfigMap", key.Name)
			}
		}
	}
	for _, argument := range slices.Concat(container.Command, container.Args) {
		v.checkEnvReferences(location, argument, known)
	}
}

// checkEnvReferences reports each $(NAME) in text whose variable is not known.
func (v *validator) checkEnvReferences(location, text string, known map[string]bool) {
	for _, match := range envReference.FindAllStringSubmatch(text, -1) {
		if !known[match[1]] {
			v.report(location, "%s: there is no such variable before it", match[0])
		}
	}
}

// checkReadinessPort reports a TCP readiness probe that names an undeclared port.
func (v *validator) checkReadinessPort(location string, container corev1.Container) {
	ports := map[string]bool{}
	for _, port := range container.Ports {
		ports[port.Name] = true
	}
	if probe := container.ReadinessProbe; probe != nil && probe.TCPSocket != nil {
		if name := probe.TCPSocket.Port.StrVal; name != "" && !ports[name] {
			v.report(location, "readinessProbe: there is no port %q", name)
		}
	}
}
