package docker

import (
	"context"
	"slices"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TaskFiles writes the files that shoal mounts into the containers of tasks.
type TaskFiles struct {
	conn      *Connection
	dns       []string   // see Config.DNS
	secrets   *fileStore // secrets and configs, in memory
	resolvers *fileStore // generated resolv.conf and hosts files, on disk
	// state returns the node's state, or nil while it is unknown.
	state func() *api.NodeState
}

// mount adds the task's secrets and configs to a container's mounts, and also a resolv.conf if the
// container needs its own. labelled lists the file stores whose files need the container's SELinux label.
func (tf *TaskFiles) mount(
	ctx context.Context, s *api.NodeState, a *api.Assignment, host *container.HostConfig,
) (labelled []*fileStore, err error) {
	spec, files, err := filesOf(s, a)
	if err != nil {
		return nil, err
	}
	var resolver []file
	if tf.resolvers.dir != "" && len(tf.dns) > 0 && usesClusterDNSDirectly(s, a) && !mountsResolvConf(host.Mounts, files) {
		resolver = []file{tf.resolvConfFile(spec.DNSConfig, host.ReadonlyRootfs)}
	}
	resolver = append(resolver, tf.ownHostsFile(s, a, host, files)...)
	if len(files)+len(resolver) == 0 {
		return nil, nil
	}
	on, err := tf.conn.fileHost(ctx)
	if err != nil {
		return nil, err
	}
	for _, set := range []struct {
		store *fileStore
		files []file
	}{{tf.secrets, files}, {tf.resolvers, resolver}} {
		if err := on.own(set.files); err != nil {
			return nil, err
		}
		mounts, err := set.store.put(a.Task.ID, set.files)
		if err != nil {
			return nil, err
		}
		host.Mounts = slices.Concat(host.Mounts, mounts)
		if on.selinux && len(mounts) > 0 {
			labelled = append(labelled, set.store)
		}
	}
	return labelled, nil
}

// filesOf returns the spec of a task's container with its placeholders expanded, and its secrets and configs.
func filesOf(s *api.NodeState, a *api.Assignment) (*swarm.ContainerSpec, []file, error) {
	values := api.PlaceholdersOf(&a.Revision.Spec, a.Task, s.Node)
	spec, err := values.Fill(a.Revision.Spec.TaskTemplate.ContainerSpec)
	if err != nil {
		return nil, nil, refuse("%s", oneLine(err.Error()))
	}
	files, err := compileFiles(s, a, api.WithoutProjectParts(spec, a.Revision.Spec.Labels), values)
	return spec, files, err
}

// RestoreFiles writes the secrets and configs of a task to the host paths from which its container mounts
// them. The container must not be running.
func (tf *TaskFiles) RestoreFiles(ctx context.Context, s *api.NodeState, a *api.Assignment, containerID string) error {
	_, files, err := filesOf(s, a)
	if err != nil || len(files) == 0 {
		return err
	}
	c, err := tf.conn.engine(ctx)
	if err != nil {
		return err
	}
	on, err := tf.conn.fileHost(ctx)
	if err != nil {
		return err
	}
	if err := on.own(files); err != nil {
		return err
	}
	defer tf.secrets.created(a.Task.ID)
	if _, err := tf.secrets.put(a.Task.ID, files); err != nil || !on.selinux {
		return err
	}
	return labelFiles(ctx, c, containerID, a.Task.ID, []*fileStore{tf.secrets})
}
