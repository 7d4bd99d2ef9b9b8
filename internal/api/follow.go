package api

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/swarm"
)

// Labels of a service that is updated when its registry has a newer image.
const (
	FollowLabel      = SettingPrefix + "follow"
	FollowEveryLabel = FollowLabel + ".every"
	// FollowDigest is the value for the same tag, rebuilt. All others are ranges of versions.
	FollowDigest = "digest"
	// StackImageLabel has the image as the stack's file names it. Docker's client sets it.
	StackImageLabel = "com.docker.stack.image"
)

// Followed is what the cluster remembers of following a service's image.
type Followed struct {
	// Last is the image that it gave the service last. If the service has another one, Last was rolled back.
	Last string `json:",omitempty"`
	// Skipped are earlier ones that were, the newest last.
	Skipped []string `json:",omitempty"`
	Problem string   `json:",omitempty"` // why the last look has failed
}

// minFollowEvery keeps a mistyped unit from having the cluster banned by a registry.
const minFollowEvery = 10 * time.Second

func readFollow(value string, _ *Settings) error {
	if value == FollowDigest {
		return nil
	}
	_, err := ParseVersionRange(value)
	return err
}

func readFollowEvery(value string, _ *Settings) error {
	if d, err := time.ParseDuration(value); err != nil || d < minFollowEvery {
		return errors.New("must be a duration of 10s or more, such as 1h")
	}
	return nil
}

// version has the major, minor and patch number.
type version [3]uint64

func (v version) compare(o version) int { return slices.Compare(v[:], o[:]) }

// after returns the lowest version above all whose first n numbers are those of v.
func (v version) after(n int) (next version) {
	copy(next[:n], v[:n])
	next[n-1]++
	return next
}

// parseVersion reads up to three numbers, and returns how many there are.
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

// VersionRange has the versions from one on, and below another. The well-known library for these costs
// each start of the program a millisecond and 200 kB.
type VersionRange struct{ from, below version }

var errRange = errors.New("must be digest, or a range of versions such as v1.*, ^1.4, ~1.4.2 or >=1.4 <3")

// ParseVersionRange reads conditions that all have to hold, with the meanings that npm gives them.
func ParseVersionRange(text string) (VersionRange, error) {
	all := VersionRange{below: version{1 << 48}}
	terms := strings.Fields(strings.ReplaceAll(text, ",", " "))
	for i := 0; i < len(terms); i++ {
		term := terms[i]
		if strings.Trim(term, "<>=^~") == "" && i+1 < len(terms) { // a blank after the operator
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

// parseTerm returns a range as one condition changes it.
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
	case "^": // the first number that is not 0 stays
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
	// form is the tag with zeros for its numbers. Only tags of one form are versions of the same thing: 1.4 moves
	// with 1.4.2, and 1.5.0-rc1 is not for those who run 1.4.2.
	form string
}

// ParseVersionTag reads a tag; ok is false if it has no version.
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

// Newer returns the tags in the range that are later versions of one, the latest first.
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

// SplitImage returns the repository and the tag of an image. The tag is "" if it has only a digest.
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

// KeepFollowed returns the spec that a stack's file gives a service, with the later version that it has got by
// following its image, if any. The file still names the first one, and a deployment must not go back to that.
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
