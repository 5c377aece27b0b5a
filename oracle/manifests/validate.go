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
	policyv1 "k8s.io/api/policy/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
)

// checker collects what the API server, the scheduler or the kubelet would refuse or wait for without end.
type checker struct {
	names  map[string]bool
	pods   []labels.Set
	failed []error
}

func check(objects []object, given []string) error {
	c := checker{names: map[string]bool{}}
	for _, name := range given {
		c.names[name] = true
	}
	for _, o := range objects {
		c.names[o.kind+"/"+o.name] = true
		set, isSet := o.value.(*appsv1.StatefulSet)
		if !isSet {
			continue
		}
		c.pods = append(c.pods, set.Spec.Template.Labels)
		for i := range ordinals(set) {
			c.pods = append(c.pods, labels.Set{"statefulset.kubernetes.io/pod-name": fmt.Sprintf("%s-%d", o.name, i)})
			for _, claim := range set.Spec.VolumeClaimTemplates {
				c.names[fmt.Sprintf("PersistentVolumeClaim/%s-%s-%d", claim.Name, o.name, i)] = true
			}
		}
	}
	for _, o := range objects {
		c.object(o)
	}
	return errors.Join(c.failed...)
}

func ordinals(set *appsv1.StatefulSet) int32 {
	if set.Spec.Replicas == nil {
		return 1
	}
	return *set.Spec.Replicas
}

func (c *checker) fail(where, format string, arguments ...any) {
	c.failed = append(c.failed, fmt.Errorf("%s: %s", where, fmt.Sprintf(format, arguments...)))
}

func (c *checker) exists(where, kind, name string) {
	if !c.names[kind+"/"+name] {
		c.fail(where, "there is no %s %q", kind, name)
	}
}

// oneOf checks a word that the types take as any string.
func oneOf[T ~string](c *checker, where, field string, found T, allowed ...T) {
	if !slices.Contains(allowed, found) {
		c.fail(where, "%s: expected one of %q, found %q", field, allowed, found)
	}
}

func (c *checker) selects(where string, selector labels.Selector) {
	if selector.Empty() || !slices.ContainsFunc(c.pods, func(pod labels.Set) bool { return selector.Matches(pod) }) {
		c.fail(where, "the selector %q matches no pod", selector)
	}
}

func (c *checker) selector(where string, selector *metav1.LabelSelector) {
	parsed, err := metav1.LabelSelectorAsSelector(selector)
	if err != nil {
		c.fail(where, "%v", err)
		return
	}
	c.selects(where, parsed)
}

func (c *checker) object(o object) {
	where := o.kind + " " + o.name
	switch value := o.value.(type) {
	case *appsv1.StatefulSet:
		c.statefulSet(where, value)
	case *batchv1.Job:
		c.job(where, value.Spec)
	case *batchv1.CronJob:
		if len(strings.Fields(value.Spec.Schedule)) != 5 {
			c.fail(where, "schedule: expected five fields, found %q", value.Spec.Schedule)
		}
		oneOf(c, where, "concurrencyPolicy", value.Spec.ConcurrencyPolicy, "", batchv1.AllowConcurrent, batchv1.ForbidConcurrent, batchv1.ReplaceConcurrent)
		c.job(where, value.Spec.JobTemplate.Spec)
	case *corev1.Service:
		c.selects(where, labels.SelectorFromSet(value.Spec.Selector))
	case *corev1.PersistentVolumeClaim:
		c.claim(where, value.Spec)
	case *policyv1.PodDisruptionBudget:
		c.selector(where, value.Spec.Selector)
	case *rbacv1.RoleBinding:
		c.exists(where, value.RoleRef.Kind, value.RoleRef.Name)
		for _, subject := range value.Subjects {
			c.exists(where, subject.Kind, subject.Name)
		}
	}
}

func (c *checker) statefulSet(where string, set *appsv1.StatefulSet) {
	c.exists(where, "Service", set.Spec.ServiceName)
	oneOf(c, where, "podManagementPolicy", set.Spec.PodManagementPolicy, "", appsv1.OrderedReadyPodManagement, appsv1.ParallelPodManagement)
	selector, err := metav1.LabelSelectorAsSelector(set.Spec.Selector)
	if err != nil || selector.Empty() || !selector.Matches(labels.Set(set.Spec.Template.Labels)) {
		c.fail(where, "the selector does not match the labels of its own pods")
	}
	oneOf(c, where, "restartPolicy", set.Spec.Template.Spec.RestartPolicy, "", corev1.RestartPolicyAlways)
	var claims []string
	for _, claim := range set.Spec.VolumeClaimTemplates {
		c.claim(where, claim.Spec)
		claims = append(claims, claim.Name)
	}
	c.pod(where, set.Spec.Template.Spec, claims)
}

func (c *checker) job(where string, job batchv1.JobSpec) {
	pod := job.Template.Spec
	oneOf(c, where, "restartPolicy", pod.RestartPolicy, corev1.RestartPolicyNever, corev1.RestartPolicyOnFailure)
	c.pod(where, pod, nil)
}

func (c *checker) claim(where string, claim corev1.PersistentVolumeClaimSpec) {
	if len(claim.AccessModes) == 0 || claim.Resources.Requests.Storage().IsZero() {
		c.fail(where, "a claim needs accessModes and a size")
	}
	for _, mode := range claim.AccessModes {
		oneOf(c, where, "accessModes", mode, corev1.ReadWriteOnce, corev1.ReadWriteOncePod, corev1.ReadOnlyMany, corev1.ReadWriteMany)
	}
}

func (c *checker) pod(where string, pod corev1.PodSpec, volumes []string) {
	if pod.ServiceAccountName != "" {
		c.exists(where, "ServiceAccount", pod.ServiceAccountName)
	}
	for _, volume := range pod.Volumes {
		volumes = append(volumes, volume.Name)
		if source := volume.ConfigMap; source != nil && (source.Optional == nil || !*source.Optional) {
			c.exists(where, "ConfigMap", source.Name)
		}
		if source := volume.PersistentVolumeClaim; source != nil {
			c.exists(where, "PersistentVolumeClaim", source.ClaimName)
		}
	}
	if affinity := pod.Affinity; affinity != nil && affinity.PodAffinity != nil {
		for _, term := range affinity.PodAffinity.RequiredDuringSchedulingIgnoredDuringExecution {
			c.selector(where, term.LabelSelector)
		}
	}
	if len(pod.Containers) == 0 {
		c.fail(where, "no containers")
	}
	for _, container := range slices.Concat(pod.InitContainers, pod.Containers) {
		c.container(where+" "+container.Name, container, volumes)
	}
}

var reference = regexp.MustCompile(`\$\(([^)]*)\)`)

func (c *checker) container(where string, container corev1.Container, volumes []string) {
	if container.Name == "" || container.Image == "" {
		c.fail(where, "a container needs a name and an image")
	}
	for _, mount := range container.VolumeMounts {
		if !slices.Contains(volumes, mount.Name) {
			c.fail(where, "there is no volume %q", mount.Name)
		}
		if !strings.HasPrefix(mount.MountPath, "/") {
			c.fail(where, "mountPath: expected an absolute path, found %q", mount.MountPath)
		}
	}
	for _, source := range container.EnvFrom {
		if source.ConfigMapRef != nil {
			c.exists(where, "ConfigMap", source.ConfigMapRef.Name)
		}
	}
	// A reference is replaced only if its variable comes before it.
	known := map[string]bool{}
	expand := func(text string) {
		for _, found := range reference.FindAllStringSubmatch(text, -1) {
			if !known[found[1]] {
				c.fail(where, "%s: there is no such variable before it", found[0])
			}
		}
	}
	for _, variable := range container.Env {
		expand(variable.Value)
		if known[variable.Name] {
			c.fail(where, "the variable %s is there twice", variable.Name)
		}
		known[variable.Name] = true
		if source := variable.ValueFrom; source != nil && source.ConfigMapKeyRef != nil {
			if key := source.ConfigMapKeyRef; key.Optional == nil || !*key.Optional {
				c.exists(where, "ConfigMap", key.Name)
			}
		}
	}
	for _, argument := range slices.Concat(container.Command, container.Args) {
		expand(argument)
	}
	ports := map[string]bool{}
	for _, port := range container.Ports {
		ports[port.Name] = true
	}
	if probe := container.ReadinessProbe; probe != nil && probe.TCPSocket != nil {
		if name := probe.TCPSocket.Port.StrVal; name != "" && !ports[name] {
			c.fail(where, "readinessProbe: there is no port %q", name)
		}
	}
}
