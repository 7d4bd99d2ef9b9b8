package variableapi

import (
	"shoal/cluster/access"
	"shoal/cluster/endpoint"
	"shoal/service/compose"
	"shoal/service/control"
)

// DeployedValues returns the values in a stack's specs that a dry run must hide. It reveals nothing that the specs do not.
func DeployedValues(c *control.Control, stack string) (endpoint.PrivateValues, error) {
	if err := c.May(access.Update, access.Services, "", stack); err != nil {
		return endpoint.PrivateValues{}, err
	}
	v := c.View()
	return endpoint.PrivateValues{Values: compose.PrivateValuesIn(runningSpecs(v, stack), keptSources(v, stack))}, nil
}
