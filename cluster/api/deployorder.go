package api

import "maps"

// Deployments of one stack may overlap, and the one that began last must win. So a client first asks the leader for a
// deployment number, and sends that number with all further requests. A deployment takes over the stack when it is
// submitted. From then on, the leader refuses the requests of deployments with lower numbers.

// DeploymentHeader is the HTTP header that has the stack and the number of a deployment, in the form STACK=NUMBER.
const DeploymentHeader = "Shoal-Deployment"

// WithoutBookkeeping returns the labels of a service without those that only record how the service was deployed. A
// change of these labels is not an update of the service, and not a release of its stack. It does not modify labels.
func WithoutBookkeeping(labels map[string]string) map[string]string {
	for _, label := range []string{BuildInputsLabel, ContainerNameLabel, HostPathsLabel, ComposeLabel, DefaultOrderLabel, StoppedByFileLabel} {
		if _, ok := labels[label]; ok {
			labels = maps.Clone(labels)
			delete(labels, label)
		}
	}
	return labels
}
