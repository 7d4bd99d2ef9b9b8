package docker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/image"
	"github.com/docker/docker/client"
	"github.com/docker/go-connections/nat"
	"go.uber.org/zap"

	"shoal/internal/api"
	"shoal/internal/outbound"
)

// registryTimeout is how long a registry has to answer if there is a local image to
// fall back to. An engine waits 15 to 30 seconds for an unreachable registry, which
// must not delay a task that could run. Once the registry has answered, the pull may
// take as long as it needs.
const registryTimeout = 3 * time.Second

// Pull implements task.Executor.
func (e *Executor) Pull(ctx context.Context, a *api.Assignment, _ func(string)) error {
	cs := a.Revision.Spec.TaskTemplate.ContainerSpec
	if cs == nil {
		return refuse("the task is not a container")
	}
	c, err := e.engine(ctx)
	if err != nil {
		return err
	}
	return e.pullOnce(ctx, c, wantedImage{
		ref: cs.Image, ids: a.Revision.Images.IDs, fixed: pinned(cs.Image), auths: credentials(a), key: a.Revision.ID, limit: a.PullLimit,
	})
}

// pullNow pulls an image, unless that failed recently. With a local image to fall back
// to, the backoff is unnecessary.
func (e *Executor) pullNow(ctx context.Context, c *client.Client, w wantedImage, local bool) (pulled bool, err error) {
	if err := outbound.CheckImage(ctx, w.limit, w.ref); err != nil {
		if local {
			e.log.Info("may not pull the image; using the local one", zap.String("image", w.ref), zap.Error(err))
			return false, nil
		}
		// Other nodes may still have the image.
		return false, &engineError{text: "No such image: " + familiar(w.ref) + " (" + err.Error() + ")", kind: errdefs.ErrNotFound}
	}
	if local {
		return e.pull(ctx, c, w, local)
	}
	attempt := attemptOf(w.key, strings.Join(w.auths, " "))
	if err := e.failures.check(w.ref, attempt); err != nil {
		return false, err
	}
	pulled, err = e.pull(ctx, c, w, local)
	if err == nil || errdefs.IsNotFound(err) { // any other error says nothing about the image
		e.failures.note(w.ref, attempt, err)
	}
	return pulled, err
}

// pull tries the registry, and falls back to the local image if that fails.
func (e *Executor) pull(ctx context.Context, c *client.Client, w wantedImage, local bool) (pulled bool, err error) {
	ref := w.ref
	patience := time.Duration(0)
	if local {
		patience = registryTimeout
	}
	for _, auth := range w.auths {
		if err = e.fetchNew(ctx, c, ref, auth, patience); err == nil || !refusedLogin(err) {
			break
		}
	}
	switch {
	case err == nil:
		return true, nil
	case ctx.Err() != nil:
		return false, ctx.Err()
	case local:
		e.log.Info("cannot pull the image; using the local one", zap.String("image", ref), zap.String("error", oneLine(err.Error())))
		return false, nil
	case lostEngine(err):
		return false, translateError(err)
	}
	var kind error = errdefs.ErrNotFound
	if refusedLogin(err) {
		kind = errors.Join(kind, errdefs.ErrUnauthenticated)
	}
	return false, &engineError{text: "No such image: " + familiar(ref) + " (" + e.explainPull(w.limit, ref, err) + ")", kind: kind}
}

// explainPull returns why a pull has failed, as far as the caller who named the image may know.
func (e *Executor) explainPull(limit *api.OutboundLimit, ref string, err error) string {
	why := whyNotPulled(err)
	if limit == nil || why == notInRegistry {
		return why
	}
	e.log.Warn("cannot pull the image", zap.String("image", ref), zap.String("error", why))
	return outbound.SafeReason(why) + "; the node's log has the engine's full message"
}

const notInRegistry = "its registry does not have it"

// whyNotPulled returns the engine's reason on one line. Each version of the engine says in other words, and more than
// once, that a registry lacks an image.
func whyNotPulled(err error) string {
	why := oneLine(err.Error())
	if strings.Contains(why, "manifest unknown") || strings.HasSuffix(why, ": not found") {
		return notInRegistry
	}
	return why
}

// fetch pulls an image. If patience is set, the registry must answer within it.
func fetch(ctx context.Context, c *client.Client, ref string, options image.PullOptions, patience time.Duration) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	answered := func() {}
	if patience > 0 {
		t := time.AfterFunc(patience, func() { cancel(errors.New("the registry did not answer in time")) })
		defer t.Stop()
		answered = func() { t.Stop() }
	}
	err := func() error {
		progress, err := c.ImagePull(ctx, ref, options)
		if err != nil {
			return err
		}
		defer progress.Close()
		lines := json.NewDecoder(progress)
		for {
			var line struct {
				Error string `json:"error"`
			}
			switch err := lines.Decode(&line); {
			case errors.Is(err, io.EOF):
				return nil
			case err != nil:
				return err
			case line.Error != "":
				return errors.New(line.Error)
			}
			answered() // the engine sends nothing before the registry has answered
		}
	}()
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// Image returns which image a name refers to on this engine, and which of the given IDs
// exist there.
func (e *Executor) Image(ctx context.Context, name string, ids []string) (found api.NodeImage, err error) {
	err = e.do(ctx, func(c *client.Client) error {
		found, err = e.inspectImage(ctx, c, name, ids)
		e.received.explain(name, &found)
		return err
	})
	return found, err
}

// exposedPorts returns the TCP ports that an image exposes.
func exposedPorts(in image.InspectResponse) (out []uint16) {
	if in.Config == nil {
		return nil
	}
	for text := range in.Config.ExposedPorts {
		if p := nat.Port(text); p.Proto() == "tcp" && p.Int() > 0 {
			out = append(out, uint16(p.Int()))
		}
	}
	slices.Sort(out)
	return out
}

func (e *Executor) inspectImage(ctx context.Context, c *client.Client, name string, ids []string) (found api.NodeImage, err error) {
	for _, ref := range append([]string{name}, ids...) {
		in, from, err := e.inspectOrigin(ctx, c, ref)
		if errdefs.IsNotFound(err) && ref == name {
			if id := e.received.pinned(name); id != "" {
				in, from, err = e.inspectOrigin(ctx, c, id)
			}
		}
		switch {
		case err != nil && (lostEngine(err) || ctx.Err() != nil):
			return found, translateError(err)
		case err != nil: // also for a malformed reference, which the pull reports
		case ref == name:
			found.ID, found.Platform, found.Tagged = in.ID, platformOf(in), in.Metadata.LastTagTime
			found.Created, _ = time.Parse(time.RFC3339Nano, in.Created) // optional in images
			found.Ports = exposedPorts(in)
			found.Registry, found.Unsure = e.fromRegistry(in, from)
		default:
			found.Held = append(found.Held, ref)
			if registry, _ := e.fromRegistry(in, from); registry {
				found.Pulled = append(found.Pulled, ref)
			}
		}
	}
	return found, nil
}

// imageFor returns the reference to create a task's container from: the image's name,
// which lists then show, while that still refers to the image of the revision,
// otherwise its ID.
func (e *Executor) imageFor(ctx context.Context, c *client.Client, r *api.Revision) (string, error) {
	name := r.Spec.TaskTemplate.ContainerSpec.Image
	switch {
	case e.received.pinned(name) != "":
		return e.receivedName(ctx, c, name), nil
	case pinned(name) || !r.Images.Built && e.pulls.pulled(r.ID):
		return name, nil
	}
	here, err := e.inspectImage(ctx, c, name, nil)
	if err == nil && !slices.Contains(r.Images.IDs, here.ID) {
		here, err = e.inspectImage(ctx, c, name, r.Images.IDs)
	}
	if err != nil {
		return "", err
	}
	id, fit := r.PickImage(here)
	switch {
	case fit != api.ImageFits:
		return "", e.otherImage(ctx, familiar(name), r.Images.IDs, fit)
	case id == here.ID:
		return name, nil
	}
	return id, nil
}

// receivedName returns a reference to an image that came from another node, and that this engine may not
// find by its digest: the name without it, if that is free for the image, otherwise the ID.
func (e *Executor) receivedName(ctx context.Context, c *client.Client, name string) string {
	id, tag := e.received.pinned(name), withoutDigest(name)
	if _, err := c.ImageInspect(ctx, name); err == nil {
		return name
	}
	if tag != "" {
		if in, err := c.ImageInspect(ctx, tag); err == nil && in.ID == id {
			return tag
		}
	}
	return id
}

// otherImage returns an error that says why a task cannot run here, and what to do.
func (e *Executor) otherImage(ctx context.Context, name string, ids []string, fit api.ImageFit) error {
	text := fmt.Sprintf("%s has another image %s than the service was deployed with, which has the ID %s: load that one there", e.where(ctx), name, ids[0])
	if fit == api.ImageNewer {
		text += ", or deploy the service again"
	}
	return &engineError{text: text, kind: errdefs.ErrNotFound}
}

// pinned reports whether a reference always means the same image.
func pinned(ref string) bool {
	r, err := reference.ParseAnyReference(ref)
	if err != nil {
		return false
	}
	_, ok := r.(reference.Digested)
	return ok
}

// familiar returns a reference as users write it, with its tag.
func familiar(ref string) string {
	n, err := reference.ParseNormalizedNamed(ref)
	if err != nil {
		return ref
	}
	return reference.FamiliarString(reference.TagNameOnly(n))
}
