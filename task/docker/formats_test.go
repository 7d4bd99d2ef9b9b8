package docker

import (
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/golden"
)

// TestFormats guards the container labels against accidental changes. Containers outlive the daemon that
// created them, and the next daemon finds the containers by their labels.
func TestFormats(t *testing.T) {
	golden.Check(t, map[string]any{
		"labels": []string{
			labelTask, labelTaskID, labelTaskName, labelNodeID, labelServiceID, labelServiceName,
			labelCluster, labelNetwork, labelPorts, labelReadyPorts, labelReadyWithin, labelStartInterval,
			labelReadyMust, labelReadyLimit,
		},
		"received": new(receivedImage),
		"options":  []string{optionInternal, optionEncrypted},
	})
}
