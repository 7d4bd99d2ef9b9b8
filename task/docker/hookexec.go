package docker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// RunHook runs a post_start or pre_stop hook in a task's container, and waits for it. The engine cannot end such a
// command, so after ctx is canceled, the hook runs until the container stops.
func (cm *Commands) RunHook(ctx context.Context, a *api.Assignment, hook api.LifecycleHook) error {
	variables, _ := api.FindSecretVariables(a.Revision.Spec.TaskTemplate.ContainerSpec, hook.Env)
	read, err := cm.files.mountedSecrets(ctx, a.Task.ID)
	if err != nil {
		return err
	}
	env, err := withSecretValues(hook.Env, variables, read)
	if err != nil {
		return err
	}
	options := api.ExecOptions{Cmd: hook.Command, User: hook.User, Dir: hook.Dir, Env: env, Privileged: hook.Privileged}
	x, err := cm.Exec(ctx, a.Task.ID, options)
	if err != nil {
		return err
	}
	defer x.Close()
	defer context.AfterFunc(ctx, x.Close)() // Closing the session interrupts a blocked read.
	var output outputTail
	if err := x.Output(&output, &output); err != nil {
		return cmp.Or(ctx.Err(), translateError(err))
	}
	code, err := x.Result(ctx)
	if err != nil || code == 0 {
		return err
	}
	if text := string(output); strings.HasPrefix(text, notRun) && strings.Contains(text, "paused container") {
		return &engineError{text: "the container is paused while its volume is copied", kind: errdefs.ErrUnavailable}
	}
	return errors.New(hookExit(code, output.filtered(cm.files.outputFilter(ctx, a.Task.ID))))
}

// mountedSecrets reads a task's secrets from the files that its container mounts. The node's state does not have them
// after a restart without managers, or once the task is removed.
func (tf *TaskFiles) mountedSecrets(ctx context.Context, taskID string) (secretReader, error) {
	found, err := tf.conn.find(ctx, labelTaskID+"="+taskID)
	return func(r *swarm.SecretReference) ([]byte, error) {
		for _, c := range found {
			for _, m := range c.Mounts {
				if m.Destination == api.SecretPath(r.File.Name) && tf.secrets.holds(taskID, m.Source) {
					return os.ReadFile(m.Source)
				}
			}
		}
		return nil, fmt.Errorf("secret not found: %s", r.SecretName)
	}, err
}

// hookExit describes how a hook has failed.
func hookExit(code int, output string) string {
	return fmt.Sprintf("exit code %d: %s", code, cmp.Or(lastLine(output), "no output"))
}
