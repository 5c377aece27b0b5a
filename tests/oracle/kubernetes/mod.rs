//! Tests the deployment in deploy/kubernetes without a Kubernetes cluster.
//!
//! The oracle's `manifests` program validates the manifests with Kubernetes' own Go types. Docker
//! runs the containers with the arguments, environment, user and volumes that the manifests
//! specify. tests/kubernetes tests the readiness probe and the guide on a real cluster.

mod cluster;
mod docker;
mod kubelet;
mod manifest_validation;
mod manifests;
mod pod_lifecycle;
mod scratch_image_tls;
