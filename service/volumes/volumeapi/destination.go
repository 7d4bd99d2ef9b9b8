package volumeapi

import (
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/volumes"
)

const timeWithZone = time.DateTime + " MST"

// checkReplaceable returns an error if a node cannot rename other data into the place of a volume. alternative is empty,
// or says how to get the data without unmounting a disk.
func checkReplaceable(name, node string, f api.VolumeFacts, alternative string) error {
	switch {
	case len(f.Others) > 0:
		return refuse("volume %s is in use by container %s on node %s: stop it first", name, f.Others[0], node)
	case f.Mounted && alternative != "":
		return refuse(isOnDisk+"%s, or unmount the disk", name, node, alternative)
	case f.Mounted:
		return refuse(isOnDisk+"unmount the disk", name, node)
	}
	return nil
}

// nodeWithOldData returns the name of the node with the data that new data on a node would replace, or "". f describes
// the volume on the node with the new data.
func nodeWithOldData(survey *volumes.Survey, u *volumes.Use, nodeID string, f api.VolumeFacts) string {
	switch {
	case f.HasData:
		return survey.Nodes.Name(nodeID)
	case u.Created && u.Lost == "" && u.Home != nodeID:
		return survey.Nodes.Name(u.Home)
	}
	return ""
}
