package docker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/image"
	"github.com/docker/docker/client"
	"github.com/docker/go-connections/nat"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/outbound"
	"github.com/shoal-cluster/shoal/cluster/lib/registryauth"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/task"
)

// registryTimeout is how long a registry has to answer if there is a local image to
// fall back to. An engine waits 15 to 30 seconds for an unreachable registry, which
// must not delay a task that could run. Once the registry has answered, the pull may
// take as long as it needs.
const registryTimeout = 3 * time.Second

// Images pulls, names, transfers and removes the engine's images.
type Images struct {
	conn     *Connection
	onPulled func(before []api.LocalImage, name string, now api.LocalImage) // see Config.Pulled
	log      *zap.Logger
	pulls    *pulls
	failures *failures // the images that could not be pulled
	received *received
}

// Pull implements task.Executor.
func (e *Executor) Pull(ctx context.Context, a *api.Assignment, _ func(string)) error {
	cs := a.Revision.Spec.TaskTemplate.ContainerSpec
	if cs == nil {
		return refuse("the task is not a container")
	}
	c, err := e.conn.engine(ctx)
	if err != nil {
		return err
	}
	return e.images.pullOnce(ctx, c, wantedImage{
		ref: cs.Image, ids: a.Revision.Images.IDs, fixed: pinned(cs.Image), auths: credentials(a), key: a.Revision.ID, limit: a.PullLimit,
	})
}

// pullNow pulls an image, unless a pull of the image failed recently. This backoff does not apply if a local
// copy of the image is available as a fallback.
func (im *Images) pullNow(ctx context.Context, c *client.Client, w wantedImage, local bool) (pulled bool, err error) {
	if err := outbound.CheckImage(ctx, w.limit, w.ref); err != nil {
		if local {
			im.log.Info("not allowed to pull the image; using the local image", zap.String("image", w.ref), zap.Error(err))
			return false, nil
		}
		// Return a not-found error, because other nodes may still have the image.
		return false, noImage(w.ref, err.Error(), errdefs.ErrNotFound)
	}
	if local {
		return im.pull(ctx, c, w, local)
	}
	attempt := attemptOf(w.key, strings.Join(w.auths, " "))
	if err := im.failures.check(w.ref, attempt); err != nil {
		return false, err
	}
	pulled, err = im.pull(ctx, c, w, local)
	if err == nil || errdefs.IsNotFound(err) { // other errors do not show whether the image exists
		im.failures.note(w.ref, attempt, err)
	}
	return pulled, err
}

// pull pulls an image from its registry, and falls back to the local image if the pull fails.
func (im *Images) pull(ctx context.Context, c *client.Client, w wantedImage, local bool) (pulled bool, err error) {
	ref := w.ref
	patience := time.Duration(0)
	if local {
		patience = registryTimeout
	}
	for _, auth := range w.auths {
		if err = im.fetchNew(ctx, c, ref, auth, patience); err == nil || !refusedLogin(err) {
			break
		}
	}
	switch {
	case err == nil:
		return true, nil
	case ctx.Err() != nil:
		return false, ctx.Err()
	case local:
		im.log.Info("cannot pull the image; using the local one", zap.String("image", ref), zap.String("error", oneLine(err.Error())))
		return false, nil
	case lostEngine(err):
		return false, translateError(err)
	}
	var kind error = errdefs.ErrNotFound
	if refusedLogin(err) {
		kind = errors.Join(kind, errdefs.ErrUnauthenticated)
	}
	return false, noImage(ref, im.explainPull(w.limit, ref, err), kind)
}

// noImage returns the error of a task whose image this node cannot get.
func noImage(ref, why string, kind error) error {
	return task.NoImage(familiar(ref), why, kind)
}

// explainPull returns the reason why an image pull failed. For a caller with limited permissions, it omits
// details that the caller is not allowed to see.
func (im *Images) explainPull(limit *api.OutboundLimit, ref string, err error) string {
	why, isFixedText := whyNotPulled(err)
	if limit == nil || isFixedText {
		return why
	}
	im.log.Warn("cannot pull the image", zap.String("image", ref), zap.String("error", why))
	return outbound.SafeReason(why) + "; the node's log has the engine's full message"
}

const notInRegistry = "its registry does not have it"

// whyNotPulled returns the cause of a failed image pull on one line. It replaces the engine's "image not
// found" errors and those for an expired login with fixed texts, because these errors are repetitive and differ
// between engine versions.
func whyNotPulled(err error) (why string, isFixedText bool) {
	why = oneLine(err.Error())
	if strings.Contains(why, "manifest unknown") || strings.HasSuffix(why, ": not found") {
		return notInRegistry, true
	}
	if registryauth.IsExpired(why) {
		return registryauth.ExpiredLogin, true
	}
	return why, false
}

// fetch pulls an image. If patience is not zero, it is the timeout for the registry's first response.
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

// Image returns the image that a name refers to on this engine, and which of the given image IDs exist on the engine.
func (im *Images) Image(ctx context.Context, name string, ids []string) (found api.NodeImage, err error) {
	err = im.conn.do(ctx, func(c *client.Client) error {
		found, err = im.inspectImage(ctx, c, name, ids)
		return err
	})
	return found, err
}

// declaredVolumes returns the paths of an image's VOLUME instructions.
func declaredVolumes(in image.InspectResponse) []string {
	if in.Config == nil {
		return nil
	}
	return slices.Sorted(maps.Keys(in.Config.Volumes))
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

func (im *Images) inspectImage(ctx context.Context, c *client.Client, name string, ids []string) (found api.NodeImage, err error) {
	var (
		in   image.InspectResponse
		from origin
		held []string // local IDs
	)
	for _, ref := range append([]string{name}, ids...) {
		local := im.localImageRef(ctx, ref)
		// The name usually refers to the image with the first ID, which then needs no request of its own.
		if isInspected := err == nil && in.ID != "" && in.ID == local; !isInspected {
			in, from, err = im.conn.inspectOrigin(ctx, c, local)
		}
		if errdefs.IsNotFound(err) && ref == name {
			if id := im.received.pinned(name); id != "" {
				in, from, err = im.conn.inspectOrigin(ctx, c, id)
			}
		}
		switch {
		case err != nil && (lostEngine(err) || ctx.Err() != nil):
			return found, translateError(err)
		// Ignore other errors from inspecting the image. This includes a malformed image reference, which the
		// image pull reports later.
		case err != nil:
		case ref == name:
			found.ID, found.Platform, found.Tagged = in.ID, platformOf(in), in.Metadata.LastTagTime
			found.Created, _ = time.Parse(time.RFC3339Nano, in.Created) // the creation time is optional in images
			found.Ports, found.Volumes = exposedPorts(in), declaredVolumes(in)
			found.Registry, found.Unsure = im.fromRegistry(in, from)
		default:
			found.Held = append(found.Held, ref)
			held = append(held, local)
			// A spare copy is an extra copy of a service's image that the cluster sends to a node before any
			// task there needs it. The copy is sent regardless of which image the service's image name refers
			// to on this node, so the copy is not evidence of a later build. Once a task has used the copy,
			// it counts like any other image that was received for the service.
			found.Kept = found.Kept || isSpareCopy(in) && im.received.get(local).Name != familiar(name)
			if registry, _ := im.fromRegistry(in, from); registry {
				found.Pulled = append(found.Pulled, ref)
			}
		}
	}
	im.received.explain(name, found.ID, held, &found)
	found.ID = im.received.clusterID(found.ID, name, ids)
	return found, nil
}

// imageFor returns the image reference to create a task's container from. It returns the image name if the
// name still refers to the revision's image, so that container lists show the name. Otherwise it returns the
// image ID.
func (im *Images) imageFor(ctx context.Context, c *client.Client, r *api.Revision) (string, error) {
	name := r.Spec.TaskTemplate.ContainerSpec.Image
	switch {
	case im.received.pinned(name) != "":
		return im.receivedName(ctx, c, name), nil
	case pinned(name) || !r.Images.Built && im.pulls.pulled(r.ID):
		return im.localImageRef(ctx, name), nil
	}
	here, err := im.inspectImage(ctx, c, name, nil)
	if err == nil && !slices.Contains(r.Images.IDs, here.ID) {
		here, err = im.inspectImage(ctx, c, name, r.Images.IDs)
	}
	if err != nil {
		return "", err
	}
	id, fit := r.PickImage(here)
	switch {
	case fit != api.ImageFits:
		return "", im.otherImage(ctx, familiar(name), r.Images.IDs, fit)
	case id == here.ID:
		return name, nil
	}
	return im.localImageRef(ctx, id), nil
}

// receivedName returns a usable reference to an image that was received from another node. The engine may not
// be able to find such an image by its digest. In that case, receivedName returns the name without the digest
// if that name refers to the same image, and the image ID otherwise.
func (im *Images) receivedName(ctx context.Context, c *client.Client, name string) string {
	id, tag := im.received.pinned(name), withoutDigest(name)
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

// otherImage returns the error for a task that cannot run because this node has a different image under the
// service's image name. The error also says how to fix the problem.
func (im *Images) otherImage(ctx context.Context, name string, ids []string, fit api.ImageFit) error {
	text := fmt.Sprintf(
		"%s has a different image %s than the service was deployed with, which has the ID %s: load that image on the node",
		im.conn.nodeNameForErrors(ctx),
		name,
		ids[0],
	)
	if fit == api.ImageNewer {
		text += ", or deploy the service again"
	}
	return &engineError{text: text, kind: errdefs.ErrNotFound}
}

// pinned reports whether an image reference contains a digest and therefore always refers to the same image.
func pinned(ref string) bool {
	r, err := reference.ParseAnyReference(ref)
	if err != nil {
		return false
	}
	_, ok := r.(reference.Digested)
	return ok
}

// familiar returns an image reference in the short form that users write, including the tag.
func familiar(ref string) string {
	n, err := reference.ParseNormalizedNamed(ref)
	if err != nil {
		return ref
	}
	return reference.FamiliarString(reference.TagNameOnly(n))
}

// credentials returns the credentials to try at an image's registry, in order. The credentials stored in the
// cluster come first, because they are kept up to date. The credentials sent with the service may have
// expired, but may also be the only credentials with access to this image.
func credentials(a *api.Assignment) []string {
	return distinctCredentials(a.ClusterAuth.Reveal(), a.RegistryAuth.Reveal())
}

// mountCredentials returns the registry credentials to try for an image that the container uses as a mount.
func mountCredentials(a *api.Assignment, image string) []string {
	return distinctCredentials(append([]string{""}, secret.RevealAll(a.MountAuths[api.ImageHost(image)])...)...)
}

// distinctCredentials returns the given registry credentials without duplicates and empty entries. If all entries are
// empty, it returns the last entry, because an image may not need a login.
func distinctCredentials(auths ...string) (out []string) {
	for _, auth := range auths {
		if auth != "" && auth != noCredentials && !slices.Contains(out, auth) {
			out = append(out, auth)
		}
	}
	if out == nil {
		return auths[len(auths)-1:]
	}
	return out
}

// noCredentials is the base64 encoding of {}, which clients send when they are not logged in to a registry.
const noCredentials = "e30="

// refusedLogin reports whether an image pull failed because the registry rejected the credentials. It matches
// the error text, because registries and engines have no common error for this case.
func refusedLogin(err error) bool {
	text := strings.ToLower(err.Error())
	for _, word := range []string{"unauthorized", "no basic auth", "authentication required", "denied", "forbidden"} {
		if strings.Contains(text, word) {
			return true
		}
	}
	return false
}
