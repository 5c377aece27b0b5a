// This file runs kubectl's wait and rollout commands against a fake API server.

package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"

	"github.com/spf13/cobra"
	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	"k8s.io/kubectl/pkg/cmd/rollout"
	cmdutil "k8s.io/kubectl/pkg/cmd/util"
	"k8s.io/kubectl/pkg/cmd/wait"
)

// runKubectl runs a kubectl command against a cluster that has one stateful set with readyPods
// ready pods. If the command fails, kubectl's code may exit the process with status 1.
func runKubectl(set *appsv1.StatefulSet, readyPods int, args []string) error {
	count := int32(readyPods)
	set.Namespace, set.ResourceVersion = "default", "1"
	set.Status = appsv1.StatefulSetStatus{
		Replicas:        count,
		ReadyReplicas:   count,
		UpdatedReplicas: count,
		CurrentReplicas: count,
	}
	server := httptest.NewServer(fakeAPIServer(set))
	defer server.Close()
	cache, err := os.MkdirTemp("", "kubectl-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(cache)
	flags := genericclioptions.NewConfigFlags(false)
	flags.APIServer, flags.Namespace, flags.CacheDir = &server.URL, &set.Namespace, &cache
	streams := genericiooptions.IOStreams{In: os.Stdin, Out: os.Stdout, ErrOut: os.Stderr}
	root := &cobra.Command{Use: "kubectl", SilenceUsage: true}
	root.AddCommand(wait.NewCmdWait(flags, streams),
		rollout.NewCmdRollout(cmdutil.NewFactory(flags), streams))
	root.SetArgs(args)
	return root.Execute()
}

// fakeAPIServer serves discovery, get, list and watch for one stateful set that never changes.
func fakeAPIServer(set *appsv1.StatefulSet) http.Handler {
	responses := apiResponses(set)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		response, isKnown := responses[r.URL.Path]
		w.Header().Set("Content-Type", "application/json")
		switch {
		case !isKnown:
			http.Error(w, fmt.Sprintf("no %s here", r.URL.Path), http.StatusNotFound)
		case r.URL.Query().Get("sendInitialEvents") == "true":
			// Refusing a streaming list makes the client fall back to a list and a watch.
			http.Error(w, "only a list has them", http.StatusUnprocessableEntity)
		case r.URL.Query().Get("watch") != "":
			// The set never changes, so a watch stays open without events.
			w.(http.Flusher).Flush()
			<-r.Context().Done()
		default:
			_ = json.NewEncoder(w).Encode(response)
		}
	})
}

// apiResponses maps each URL path of the fake API server to its response.
func apiResponses(set *appsv1.StatefulSet) map[string]any {
	const groupPath = "/apis/apps/v1"
	const listPath = groupPath + "/namespaces/default/statefulsets"
	version := metav1.GroupVersionForDiscovery{GroupVersion: "apps/v1", Version: "v1"}
	group := metav1.APIGroup{
		Name:             "apps",
		Versions:         []metav1.GroupVersionForDiscovery{version},
		PreferredVersion: version,
	}
	resource := metav1.APIResource{
		Name: "statefulsets", SingularName: "statefulset", Namespaced: true, Kind: "StatefulSet",
		Verbs: metav1.Verbs{"get", "list", "watch"},
	}
	resourceListType := metav1.TypeMeta{Kind: "APIResourceList", APIVersion: "v1"}

	return map[string]any{
		"/api": metav1.APIVersions{
			TypeMeta: metav1.TypeMeta{Kind: "APIVersions"}, Versions: []string{"v1"},
		},
		"/apis": metav1.APIGroupList{
			TypeMeta: metav1.TypeMeta{Kind: "APIGroupList", APIVersion: "v1"},
			Groups:   []metav1.APIGroup{group},
		},
		"/api/v1": metav1.APIResourceList{TypeMeta: resourceListType, GroupVersion: "v1"},
		groupPath: metav1.APIResourceList{
			TypeMeta: resourceListType, GroupVersion: "apps/v1",
			APIResources: []metav1.APIResource{resource},
		},
		listPath: appsv1.StatefulSetList{
			TypeMeta: metav1.TypeMeta{Kind: "StatefulSetList", APIVersion: "apps/v1"},
			ListMeta: metav1.ListMeta{ResourceVersion: "1"}, Items: []appsv1.StatefulSet{*set},
		},
		listPath + "/" + set.Name: set,
	}
}
