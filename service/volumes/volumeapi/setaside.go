package volumeapi

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// The nodes say which data was set aside, because that data outlives the record of its volume.

// AllTrash returns the trash and the data that was set aside, from all nodes that respond, oldest first.
func AllTrash(ctx context.Context, c *control.Control) []api.TrashEntry {
	inventories := askInventories(ctx, c)
	all := trashIn(c.View(), inventories)
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var mu sync.Mutex
	var asking sync.WaitGroup
	for nodeID, inventory := range inventories {
		names := slices.DeleteFunc(slices.Clone(inventory.Aside), func(name string) bool { return !isSetAside(c.View(), name) })
		if len(names) == 0 {
			continue
		}
		asking.Go(func() {
			// Without an answer, the data is listed without its size.
			measured := c.Volumes.InspectVolumes(ctx, names, true, nodeID)[nodeID].Volumes
			mu.Lock()
			defer mu.Unlock()
			for _, name := range names {
				all = append(all, setAsideEntry(c.View(), nodeID, name, measured[name]))
			}
		})
	}
	asking.Wait()
	slices.SortFunc(all, compareEntries)
	return all
}

// isSetAside reports whether a name is that of data that was set aside, and that has not become a volume of its own.
func isSetAside(v *store.View, name string) bool {
	_, _, isAside := api.ParseAsideName(name)
	_, isVolume := v.Volumes.One(store.ByName, name)
	return isAside && !isVolume && !strings.HasPrefix(name, "shoal-copy.") && !strings.HasPrefix(name, "shoal-restore.")
}

func setAsideEntry(v *store.View, nodeID, name string, facts api.VolumeFacts) api.TrashEntry {
	volume, until, _ := api.ParseAsideName(name)
	reason := "set aside when other data replaced it"
	if !facts.ExpiresAt.IsZero() {
		reason = "set aside, and equal to the data that replaced it"
	}
	return api.TrashEntry{
		Name:      name,
		Volume:    volume,
		Node:      control.NodeName(v, nodeID),
		NodeID:    nodeID,
		Reason:    reason,
		Labels:    facts.Labels,
		Bytes:     facts.Bytes,
		DeletedAt: until,
		ExpiresAt: facts.ExpiresAt,
		SetAside:  true,
	}
}

// findSetAside returns an entry for each node that has set data aside under a name, or an error if no node has.
func findSetAside(ctx context.Context, c *control.Control, name string) (found []api.TrashEntry, _ error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	for nodeID, facts := range c.Volumes.InspectVolumes(ctx, []string{name}, false).Of(name) {
		if facts.Exists {
			found = append(found, setAsideEntry(c.View(), nodeID, name, facts))
		}
	}
	if len(found) == 0 {
		return nil, notInTrash(name)
	}
	slices.SortFunc(found, compareEntries)
	return found, nil
}

// removeSetAside permanently deletes data that was set aside.
func removeSetAside(ctx context.Context, c *control.Control, name string, force bool) error {
	if err := refuseOtherServices(c.View(), name, false); err != nil {
		return err
	}
	found, err := findSetAside(ctx, c, name)
	if err != nil {
		return err
	}
	if len(found) > 1 && !force {
		return refuse("%d nodes, including %s and %s, have data with the name %s, which may differ: --force deletes it on all of them",
			len(found), found[0].Node, found[1].Node, name)
	}
	for _, entry := range found {
		if err := purge(ctx, c, entry); err != nil {
			return err
		}
	}
	isDeleted := func(h api.FormerHome) bool {
		return h.Aside == name && slices.ContainsFunc(found, func(e api.TrashEntry) bool { return e.NodeID == h.NodeID })
	}
	return update(ctx, c, func(_ *store.View, survey *volumes.Survey) (volumes.Group, error) {
		u := survey.Volume(found[0].Volume)
		if u == nil || !slices.ContainsFunc(u.Former, isDeleted) {
			return nil, nil
		}
		v := u.Edit()
		v.Former = slices.DeleteFunc(v.Former, isDeleted)
		return volumes.Group{u}, nil
	})
}
