package api

import (
	"errors"
	"strings"
)

// DroppedMountsLabel is the service label that lists former mounts, as SOURCE:TARGET, whose data the service no longer needs.
// An entry has both parts, so a label that stays in the file does not permit the next change of that path.
const DroppedMountsLabel = SettingPrefix + "dropped-mounts"

// DropsMount reports whether a service's DroppedMountsLabel has an entry.
func DropsMount(labels map[string]string, entry string) bool {
	list := strings.ReplaceAll(strings.TrimSpace(labels[DroppedMountsLabel]), ", ", ",")
	return strings.Contains(","+list+",", ","+entry+",") // A path may have a comma.
}

func readDroppedMounts(value string, _ *Settings) error {
	if !strings.Contains(value, ":/") {
		return errors.New("an entry needs the source and the path in the container")
	}
	return nil
}
