package api

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/lib/parse"
)

// These labels configure automatic image updates, which update a service when its registry has a newer image.
const (
	FollowLabel      = SettingPrefix + "follow"
	FollowEveryLabel = FollowLabel + ".every"
	// FollowDigest is the FollowLabel value that updates the service when its current tag is rebuilt. All
	// other values are version ranges.
	FollowDigest = "digest"
	// StackImageLabel holds the image name as written in the stack file. The Docker CLI sets this label.
	StackImageLabel = "com.docker.stack.image"
)

// Followed is the state that the cluster keeps for a service's automatic image updates.
type Followed struct {
	// Last is the image that the most recent automatic update set on the service. If the service now has a
	// different image, that update was rolled back.
	Last string `json:",omitempty"`
	// Skipped lists the images of earlier automatic updates that were rolled back, with the newest last.
	Skipped []string `json:",omitempty"`
	Problem string   `json:",omitempty"` // Problem is the reason why the last check of the registry failed.
}

// minFollowEvery is the minimum interval between registry checks. It prevents a mistyped time unit from
// getting the cluster banned by a registry.
const minFollowEvery = 10 * time.Second

func readFollow(value string, _ *Settings) error {
	if value == FollowDigest {
		return nil
	}
	_, err := ParseVersionRange(value)
	return err
}

func readFollowEvery(value string, _ *Settings) error {
	if d, err := parse.Duration(value); err != nil || d < minFollowEvery {
		return errors.New("must be a duration of 10s or more, such as 1h")
	}
	return nil
}

// version has the major, minor and patch number.
type version [3]uint64

func (v version) compare(o version) int { return slices.Compare(v[:], o[:]) }

// after returns the lowest version that is higher than every version with the same first n numbers as v.
func (v version) after(n int) (next version) {
	copy(next[:n], v[:n])
	next[n-1]++
	return next
}

// parseVersion parses a version of up to three dot-separated numbers, and also returns how many numbers it found.
func parseVersion(text string) (v version, n int, ok bool) {
	parts := strings.Split(text, ".")
	for i, part := range parts {
		number, err := strconv.ParseUint(part, 10, 48)
		if err != nil || i == len(v) {
			return v, 0, false
		}
		v[i] = number
	}
	return v, len(parts), true
}

// VersionRange is a range of versions with an inclusive lower bound and an exclusive upper bound. It is
// implemented here because the well-known library for version ranges would add a millisecond and 200 kB to
// every start of the program.
type VersionRange struct{ from, below version }

var errRange = errors.New("must be digest, or a range of versions such as v1.*, ^1.4, ~1.4.2 or >=1.4 <3")

// ParseVersionRange parses a list of version conditions that must all hold. The conditions have the same
// meaning as in npm.
func ParseVersionRange(text string) (VersionRange, error) {
	all := VersionRange{below: version{1 << 48}}
	terms := strings.Fields(strings.ReplaceAll(text, ",", " "))
	for i := 0; i < len(terms); i++ {
		term := terms[i]
		// The operator is followed by a space, so join it with the next term.
		if strings.Trim(term, "<>=^~") == "" && i+1 < len(terms) {
			i++
			term += terms[i]
		}
		r, ok := parseTerm(term, all)
		if !ok {
			return all, errRange
		}
		all.from = slices.MaxFunc([]version{all.from, r.from}, version.compare)
		all.below = slices.MinFunc([]version{all.below, r.below}, version.compare)
	}
	switch {
	case len(terms) == 0:
		return all, errRange
	case all.from.compare(all.below) >= 0:
		return all, errors.New("no version is in this range")
	}
	return all, nil
}

// parseTerm applies one version condition to a range and returns the resulting range.
func parseTerm(term string, r VersionRange) (_ VersionRange, ok bool) {
	number := strings.TrimLeft(term, "<>=^~")
	operator := strings.TrimSuffix(term, number)
	number = strings.TrimPrefix(number, "v")
	for trimmed := ""; trimmed != number; {
		trimmed = number
		number = strings.TrimSuffix(strings.TrimSuffix(number, ".*"), ".x")
	}
	if number == "*" {
		return r, operator == ""
	}
	v, n, ok := parseVersion(number)
	if !ok {
		return r, false
	}
	switch operator {
	case "", "=":
		r = VersionRange{v, v.after(n)}
	case "~":
		r = VersionRange{v, v.after(min(n, 2))}
	case "^": // The first nonzero number of the version must not change.
		first := slices.IndexFunc(v[:n], func(part uint64) bool { return part > 0 })
		if first < 0 {
			first = n - 1
		}
		r = VersionRange{v, v.after(first + 1)}
	case ">=":
		r.from = v
	case ">":
		r.from = v.after(n)
	case "<":
		r.below = v
	case "<=":
		r.below = v.after(n)
	default:
		return r, false
	}
	return r, true
}

// VersionTag is a tag with a version, such as v1.4.2-alpine.
type VersionTag struct {
	version version
	// form is the tag with its version numbers replaced by zeros. Only tags of the same form are treated as
	// versions of each other. For example, the tag 1.4 is a moving alias for 1.4.2, and a service that runs
	// 1.4.2 should not be updated to 1.5.0-rc1.
	form string
}

// ParseVersionTag parses an image tag. ok is false if the tag does not contain a version.
func ParseVersionTag(tag string) (t VersionTag, ok bool) {
	rest, hasV := strings.CutPrefix(tag, "v")
	number, variant, _ := strings.Cut(rest, "-")
	v, n, ok := parseVersion(number)
	if t = (VersionTag{v, strings.Repeat("0.", n) + variant}); hasV {
		t.form = "v" + t.form
	}
	return t, ok
}

// Has reports whether the version of a tag is in the range.
func (r VersionRange) Has(t VersionTag) bool {
	return t.version.compare(r.from) >= 0 && t.version.compare(r.below) < 0
}

// Newer returns the image tags whose version is within the range and is higher than the version of the given
// current tag (the parameter "than"). The highest version comes first.
func (r VersionRange) Newer(than string, tags []string) (out []string) {
	now, _ := ParseVersionTag(than)
	versions := map[string]version{}
	for _, tag := range tags {
		if t, ok := ParseVersionTag(tag); ok && t.form == now.form && r.Has(t) && t.version.compare(now.version) > 0 {
			out, versions[tag] = append(out, tag), t.version
		}
	}
	slices.SortFunc(out, func(a, b string) int { return versions[b].compare(versions[a]) })
	return out
}

// SplitImage returns the repository and the tag of an image. The tag is "" if the image reference has only a digest.
func SplitImage(image string) (repository, tag string) {
	named, err := reference.ParseNormalizedNamed(image)
	if err != nil {
		return "", ""
	}
	if tagged, ok := reference.TagNameOnly(named).(reference.Tagged); ok {
		tag = tagged.Tag()
	}
	return reference.FamiliarName(named), tag
}

// KeepFollowed returns the spec from a stack file, but keeps any later image version that the service has
// received through automatic image updates. The stack file still names the original version, and a deployment
// must not downgrade the service to it.
func KeepFollowed(next, had swarm.ServiceSpec) (_ swarm.ServiceSpec, kept bool) {
	r, err := ParseVersionRange(next.Labels[FollowLabel])
	c, was := next.TaskTemplate.ContainerSpec, had.TaskTemplate.ContainerSpec
	if file := next.Labels[StackImageLabel]; err != nil || file == "" || file != had.Labels[StackImageLabel] || c == nil || was == nil {
		return next, false
	}
	repository, tag := SplitImage(c.Image)
	present, presentTag := SplitImage(was.Image)
	if repository != present || len(r.Newer(tag, []string{presentTag})) == 0 {
		return next, false
	}
	next.TaskTemplate.ContainerSpec = Clone(c)
	next.TaskTemplate.ContainerSpec.Image = was.Image
	return next, true
}
