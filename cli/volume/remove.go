package volume

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
)

// stopWait is how long "volume rm" waits for the containers of a just-removed service to stop.
const stopWait = 30 * time.Second

func runRemove(ctx context.Context, cli *command.CLI, in command.Input) error {
	how := endpoint.RemoveVolumeParams{Force: in.Bool("force"), KeepData: in.Bool("keep-data"), Purge: in.Bool("purge")}
	return cli.Each(in.Args, func(name string) error {
		if strings.HasPrefix(name, api.TrashPrefix) {
			return cli.Cluster().RemoveFromTrash(ctx, name)
		}
		note, err := Remove(ctx, cli, name, how)
		fmt.Fprint(cli.Err, note)
		return err
	})
}

// Remove removes a volume that no service mounts, and waits until the nodes have given up its data. The note has lines
// that say where the data is now, or is empty.
func Remove(ctx context.Context, cli *command.CLI, name string, how endpoint.RemoveVolumeParams) (note string, err error) {
	// The removal reports why the volume cannot be read, and why a user may not remove it.
	was, _ := cli.Cluster().Volume(ctx, name, endpoint.VolumeParams{})
	rights, _ := cli.Cluster().CallerRights(ctx)
	usesTrash := rights.All && was.NodeID != "" && !how.Purge && !how.KeepData
	var before []api.TrashEntry
	if usesTrash {
		before, err = cli.Cluster().Trash(ctx)
		usesTrash = err == nil
	}
	if err := removeAndWait(ctx, cli, name, how); err != nil {
		return "", err
	}
	if was.Type == api.DataHostPath {
		return fmt.Sprintf("The files in %s are kept: shoal only stops tracking a host path, and never deletes one.\n", was.HostPath), nil
	}
	if !usesTrash {
		return "", nil
	}
	after, err := cli.Cluster().Trash(ctx)
	if err != nil {
		return fmt.Sprintf("Volume %s was removed, but the trash cannot be listed: %v\n", name, err), nil
	}
	return undoNote(was, before, after), nil
}

// undoNote says how to get a removed volume back. It goes by what has appeared in the trash, because an empty volume
// and a full disk put nothing there.
func undoNote(was api.VolumeStatus, before, after []api.TrashEntry) string {
	const text = "%s of %s is in the trash until %s. To restore it:\n  shoal volume undelete %s\n"
	note := fmt.Sprintf("Volume %s has nothing to undelete: it was empty, or its data was deleted at once.\n", was.Name)
	for _, e := range slices.Backward(after) {
		isOld := slices.ContainsFunc(before, func(old api.TrashEntry) bool { return old.Name == e.Name })
		switch {
		case isOld || e.Volume != was.Name:
		case e.NodeID == was.NodeID:
			return fmt.Sprintf(text, "The data", was.Name, utcIfKnown(e.ExpiresAt), e.Name)
		default:
			note = fmt.Sprintf(text, "A volume replica", was.Name, utcIfKnown(e.ExpiresAt), e.Name)
		}
	}
	return note
}

func removeAndWait(ctx context.Context, cli *command.CLI, name string, how endpoint.RemoveVolumeParams) error {
	if err := cli.Cluster().RemoveVolume(ctx, name, how); err != nil {
		return err
	}
	began := time.Now()
	return watch(ctx, cli, name, func(s *api.VolumeStatus) (bool, error) {
		switch {
		case s == nil || s.State != string(api.VolumeRemoving):
			return true, nil
		case s.Problem == "":
			return false, nil
		case isInUse(s) && time.Since(began) < stopWait:
			return false, nil
		case how.Force:
			return true, cli.Cluster().RemoveVolume(ctx, name, how)
		}
		return true, fmt.Errorf("volume %s is not removed yet, and the swarm keeps trying: %s", name, s.Problem)
	})
}

// isInUse reports whether a container blocks a volume's removal. A leader before api.Version07 sends only the text.
func isInUse(s *api.VolumeStatus) bool {
	problem := api.WithSentReason(errors.New(s.Problem), s.ProblemReason)
	return api.ReasonOf(problem).Code == api.ReasonVolumeInUse
}
