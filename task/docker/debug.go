package docker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// debugCreateTimeout limits the creation of a debug container, which a lost client does not cancel.
const debugCreateTimeout = 2 * time.Minute

// Tools gives port-forward, cp and debug access to running tasks.
type Tools struct {
	conn    *Connection
	images  *Images
	copies  *copyLocks
	network ContainerNetwork
	log     *zap.Logger

	active   sync.Map    // The keys are the names of the debug containers that have a client.
	leftover notify.Chan // leftover is notified when a container could not be removed.
}

// Debug runs a debug container in the task's namespaces, and removes the container before it returns. It calls serve
// when the container has started; serve must return at the end of the output. Messages for the user go to progress.
func (t *RunningTask) Debug(ctx context.Context, r api.ToolRequest, progress io.Writer, serve func(*Attached) error) (exitCode int, err error) {
	name, o := "shoal-debug-"+api.NewID(), *r.Debug
	o.User = cmp.Or(o.User, processUser(&t.container))
	if err := t.pullDebugImage(ctx, r, name, progress); err != nil {
		return 0, err
	}
	if err := t.tools.images.refuseLocalID(ctx, o.Image); err != nil {
		return 0, err
	}
	image, err := t.engine.ImageInspect(ctx, o.Image)
	if err != nil {
		return 0, translateError(err)
	}
	var imageLabels map[string]string
	if image.Config != nil {
		imageLabels = image.Config.Labels
	}
	t.tools.active.Store(name, true)
	defer func() {
		t.tools.active.Delete(name)
		if t.tools.removeDebugContainer(context.WithoutCancel(ctx), name) != nil {
			t.tools.leftover.Notify()
		}
	}()
	// If this request were canceled, the container could appear after its removal.
	creating, cancel := context.WithTimeout(context.WithoutCancel(ctx), debugCreateTimeout)
	defer cancel()
	made, err := t.engine.ContainerCreate(creating, debugConfig(&t.container, o, name, imageLabels), debugHostConfig(&t.container, o), nil, nil, name)
	if err != nil {
		return 0, fmt.Errorf("create the debug container: %w", translateError(err))
	}
	return t.runDebugContainer(ctx, made.ID, o, serve)
}

// pullDebugImage pulls the image of a debug container, unless the node has it.
func (t *RunningTask) pullDebugImage(ctx context.Context, r api.ToolRequest, name string, progress io.Writer) error {
	if _, err := t.engine.ImageInspect(ctx, r.Debug.Image); !errdefs.IsNotFound(err) {
		return translateError(err)
	}
	fmt.Fprintln(progress, "Pulling", familiar(r.Debug.Image))
	auths := distinctCredentials(append([]string{""}, secret.RevealAll(r.RegistryAuths)...)...)
	_, err := t.tools.images.pullNow(ctx, t.engine, wantedImage{ref: r.Debug.Image, auths: auths, key: name, limit: r.PullLimit}, false)
	if errdefs.IsNotFound(err) {
		return fmt.Errorf("%w: use --image with an image that the task's node has or can pull", err)
	}
	return err
}

func (t *RunningTask) runDebugContainer(ctx context.Context, id string, o api.DebugOptions, serve func(*Attached) error) (int, error) {
	var watchers sync.WaitGroup
	defer watchers.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	attached, err := attachTo(ctx, t.engine, id, o.TTY, o.Stdin)
	if err != nil {
		return 0, err
	}
	context.AfterFunc(ctx, attached.Close)
	// The kernel ends the debug container together with the task, but not if the task uses the node's process namespace.
	watchers.Go(func() {
		if _, err := awaitExit(t.engine.ContainerWait(ctx, t.container.ID, container.WaitConditionNotRunning)); err == nil {
			cancel(errors.New("the task has stopped"))
		}
	})
	// The wait must begin before the start, because the engine removes the container when it exits.
	exited, failed := t.engine.ContainerWait(ctx, id, container.WaitConditionRemoved)
	if err = t.engine.ContainerStart(ctx, id, container.StartOptions{}); err != nil {
		cancel(fmt.Errorf("start the debug container: %w", translateError(err)))
	} else if err = serve(attached); err != nil {
		cancel(err)
	}
	exitCode, waitErr := awaitExit(exited, failed)
	if err != nil || waitErr != nil {
		return 0, cmp.Or(context.Cause(ctx), waitErr)
	}
	return exitCode, nil
}

func awaitExit(exited <-chan container.WaitResponse, failed <-chan error) (exitCode int, err error) {
	select {
	case result := <-exited:
		if result.Error != nil {
			return 0, errors.New(result.Error.Message)
		}
		return int(result.StatusCode), nil
	case err := <-failed:
		return 0, translateError(err)
	}
}

// CollectDebugContainers removes the debug containers that an earlier daemon or a failed removal has left, until ctx is canceled.
func (ts *Tools) CollectDebugContainers(ctx context.Context) error {
	for {
		backoff := reconcile.Backoff{Min: time.Second, Max: time.Minute}
		for range backoff.Attempts(ctx) {
			err := ts.removeLeftoverDebugContainers(ctx)
			if err == nil {
				break
			}
			ts.log.Debug("cannot remove debug containers; retrying", zap.Error(err))
		}
		select {
		case <-ts.leftover:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (ts *Tools) removeLeftoverDebugContainers(ctx context.Context) error {
	found, err := ts.conn.find(ctx, labelDebug)
	for _, c := range found {
		name := c.Labels[labelDebug]
		_, isActive := ts.active.Load(name)
		// A container with another name has only inherited the label from an image that was committed from a debug container.
		if !isActive && slices.Contains(c.Names, "/"+name) {
			err = errors.Join(err, ts.removeDebugContainer(ctx, c.ID))
		}
	}
	return err
}

func (ts *Tools) removeDebugContainer(ctx context.Context, ref string) error {
	ctx, cancel := context.WithTimeout(ctx, cleanupTimeout)
	defer cancel()
	c, err := ts.conn.engine(ctx)
	if err == nil {
		err = c.ContainerRemove(ctx, ref, container.RemoveOptions{RemoveVolumes: true, Force: true})
	}
	if errdefs.IsNotFound(err) {
		return nil
	}
	return err
}
