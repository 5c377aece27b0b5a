//! Tests the deployment in deploy/kubernetes without a Kubernetes cluster.
//!
//! The oracle's `manifests` program validates the manifests with Kubernetes' own Go types. Docker
//! runs the containers with the arguments, environment, user and volumes that the manifests
//! specify.

mod cluster;
mod docker;
mod kubelet;
mod manifest_validation;
mod manifests;
mod pod_lifecycle;
mod scratch_image_tls;
