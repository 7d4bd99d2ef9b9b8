package console

import (
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// rights lists the actions that the user may perform on at least some objects. Pages use it to hide actions
// that would always be denied. The API makes the actual access decision.
type rights struct{ api.Rights }

// May reports whether the user has a permission, such as "update service".
func (r rights) May(what string) bool {
	return r.All || slices.Contains(r.Allowed, what)
}

// SeesAllStacks reports whether the user is not limited to some stacks.
func (r rights) SeesAllStacks() bool { return r.May(needsAllStacks) }

func (v *visit) rights() (r rights, err error) {
	return cachedForVisit(v, "rights", 5*time.Second, func() (r rights, err error) {
		r.Rights, err = v.cluster.CallerRights(v.Context())
		return r, err
	})
}

// require returns an error if the user does not have a permission for any object.
func (v *visit) require(permission string) error {
	r, err := v.rights()
	if err == nil && permission != "" && !r.May(permission) {
		return errdefs.ErrPermissionDenied.WithMessage("your role does not have the permission: " + permission)
	}
	return err
}

// cachedResponse is a cached API response that successive renderings of a page share.
type cachedResponse struct {
	value any
	until time.Time
}

// cachedForVisit returns the result of ask and caches it under the given name for the given duration, so that
// successive renderings of a page share the result.
func cachedForVisit[T any](v *visit, name string, lasts time.Duration, ask func() (T, error)) (T, error) {
	if k, ok := v.kept[name]; ok && time.Now().Before(k.until) {
		return k.value.(T), nil //nolint:forcetypeassert // each name has one type
	}
	value, err := ask()
	if err == nil {
		v.kept[name] = cachedResponse{value, time.Now().Add(lasts)}
	}
	return value, err
}

// name returns the {name} parameter of the page's URL path.
func (v *visit) name() string { return v.PathValue("name") }

func short(id string) string { return id[:min(12, len(id))] }

// withoutRegistry removes the registry host and the digest from an image reference, for display in lists.
func withoutRegistry(image string) string {
	image = withoutDigest(image)
	if host, rest, ok := strings.Cut(image, "/"); ok && strings.ContainsAny(host, ".:") {
		return rest
	}
	return image
}

// withoutDigest removes the digest from an image reference.
func withoutDigest(image string) string {
	name, _, _ := strings.Cut(image, "@")
	return name
}
