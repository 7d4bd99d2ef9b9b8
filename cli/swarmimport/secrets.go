package swarmimport

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/image"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/pkg/stdcopy"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
)

// Docker Swarm gives the data of secrets only to tasks. To read the secrets, a short-lived service on this
// node mounts them together with the shoal binary. The binary prints the secrets to an exec session, because
// exec output, unlike a task's own output, is not written to any log.

const (
	// secretsLabel marks the temporary services that read secrets, so that services left over from an
	// interrupted run can be found.
	secretsLabel = "com.shoal.import.secrets"
	// secretsAtOnce is the number of secrets that one task reads. A secret can be up to 500 KB, so this keeps
	// the task's data below 4 MiB, which is gRPC's default message size limit.
	secretsAtOnce = 8
	// secretsHeld is how long the container that mounts the secrets waits for the exec session that reads them.
	secretsHeld = 2 * time.Minute
	// secretsStart is the timeout for starting the task that reads the secrets.
	secretsStart = time.Minute

	secretsDir = "/run/secrets"
	selfMount  = "/shoal-import"
)

// HoldSecrets runs inside the temporary container that mounts the secrets. With --print it prints the secrets
// as JSON. Otherwise it only keeps the container running for a while.
func HoldSecrets(ctx context.Context, cli *command.CLI, in command.Input) error {
	if !in.Bool("print") {
		notify.Sleep(ctx, secretsHeld)
		return nil
	}
	files := map[string][]byte{}
	list, err := os.ReadDir(secretsDir)
	if err != nil {
		return err
	}
	for _, f := range list {
		if f.Type().IsRegular() {
			if files[f.Name()], err = os.ReadFile(filepath.Join(secretsDir, f.Name())); err != nil {
				return err
			}
		}
	}
	return json.NewEncoder(visible.Raw(cli.Out)).Encode(files)
}

// readSecrets reads the data of the secrets from the Docker Swarm and stores it in specs.
func (o *oldSwarm) readSecrets(ctx context.Context, all []swarm.Secret, specs []swarm.SecretSpec) error {
	if len(specs) == 0 {
		return nil
	}
	ids := map[string]string{}
	for _, s := range all {
		ids[s.Spec.Name] = s.ID
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	images, err := o.ImageList(ctx, image.ListOptions{})
	if err != nil {
		return err
	}
	if len(images) == 0 {
		return errors.New("reading the secrets requires a container, but this node has no images: pull any image")
	}
	if err := o.removeReaders(ctx); err != nil {
		return err
	}
	for len(specs) > 0 {
		n := min(secretsAtOnce, len(specs))
		data, err := o.secretData(ctx, self, images[0].ID, ids, specs[:n])
		if err != nil {
			return fmt.Errorf("read the secrets' data: %w", err)
		}
		for i := range n {
			specs[i].Data = data[strconv.Itoa(i)]
			if len(specs[i].Data) == 0 {
				return fmt.Errorf("read the secrets' data: no data was received for secret %s", specs[i].Name)
			}
		}
		specs = specs[n:]
	}
	return nil
}

// secretData reads a batch of secrets and returns their data, keyed by each secret's index in specs.
func (o *oldSwarm) secretData(ctx context.Context, self, imageID string, ids map[string]string, specs []swarm.SecretSpec) (map[string][]byte, error) {
	c := &swarm.ContainerSpec{
		// Use the image ID because, unlike an image name, an ID is not looked up in a registry.
		Image: imageID, Command: []string{selfMount, "system", "secrets"}, User: "0:0",
		Mounts:      []mount.Mount{{Type: mount.TypeBind, Source: self, Target: selfMount, ReadOnly: true}},
		Healthcheck: &container.HealthConfig{Test: []string{"NONE"}},
	}
	for i, s := range specs {
		c.Secrets = append(c.Secrets, &swarm.SecretReference{
			SecretID: ids[s.Name], SecretName: s.Name,
			File: &swarm.SecretReferenceFileTarget{Name: strconv.Itoa(i), UID: "0", GID: "0", Mode: 0o400},
		})
	}
	made, err := o.ServiceCreate(ctx, swarm.ServiceSpec{
		Annotations: swarm.Annotations{Name: fmt.Sprintf("shoal-import-%d", time.Now().UnixNano()), Labels: map[string]string{secretsLabel: ""}},
		TaskTemplate: swarm.TaskSpec{
			ContainerSpec: c, RestartPolicy: &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone},
			Placement: &swarm.Placement{Constraints: []string{"node.id==" + o.info.Swarm.NodeID}},
			LogDriver: &swarm.Driver{Name: "none"},
		},
	}, swarm.ServiceCreateOptions{})
	if err != nil {
		return nil, err
	}
	defer func() { // Clean up even if the command was interrupted.
		_ = o.removeReaders(context.WithoutCancel(ctx)) // The next run removes any services that this run fails to remove.
	}()
	id, err := o.awaitReader(ctx, made.ID)
	if err != nil {
		return nil, err
	}
	run, err := o.ContainerExecCreate(
		ctx,
		id,
		container.ExecOptions{User: "0:0", AttachStdout: true, AttachStderr: true, Cmd: []string{selfMount, "system", "secrets", "--print"}},
	)
	if err != nil {
		return nil, err
	}
	stream, err := o.ContainerExecAttach(ctx, run.ID, container.ExecAttachOptions{})
	if err != nil {
		return nil, err
	}
	defer stream.Close()
	var out, errs bytes.Buffer
	if _, err := stdcopy.StdCopy(&out, io.Writer(&errs), stream.Reader); err != nil {
		return nil, err
	}
	var data map[string][]byte
	if err := json.Unmarshal(out.Bytes(), &data); err != nil {
		return nil, fmt.Errorf("the container did not print the secrets: %s", bytes.TrimSpace(errs.Bytes()))
	}
	return data, nil
}

// awaitReader waits until the service that reads secrets is running, and returns the ID of its container.
func (o *oldSwarm) awaitReader(ctx context.Context, service string) (string, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, secretsStart, fmt.Errorf("the task that reads the secrets did not start within "+
		"%s: this node must be active, not drained", secretsStart))
	defer cancel()
	for range notify.NowAndEvery(ctx, command.PollEvery) {
		tasks, err := o.TaskList(ctx, swarm.TaskListOptions{Filters: filters.NewArgs(filters.Arg("service", service))})
		if err != nil && ctx.Err() == nil {
			return "", err
		}
		for _, t := range tasks {
			switch {
			case t.Status.State == swarm.TaskStateRunning && t.Status.ContainerStatus != nil:
				return t.Status.ContainerStatus.ContainerID, nil
			case t.Status.Err != "" && t.Status.State != swarm.TaskStatePending:
				return "", fmt.Errorf("the task that reads the secrets failed: %s", t.Status.Err)
			}
		}
	}
	return "", context.Cause(ctx)
}

// removeReaders removes the temporary services that read secrets, including services left over from interrupted runs.
func (o *oldSwarm) removeReaders(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	list, err := o.ServiceList(ctx, swarm.ServiceListOptions{Filters: filters.NewArgs(filters.Arg("label", secretsLabel))})
	for _, s := range list {
		err = errors.Join(err, o.ServiceRemove(ctx, s.ID))
	}
	return err
}
