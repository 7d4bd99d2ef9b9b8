package api

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/Masterminds/semver/v3"
	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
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

// VersionRange is a range of versions, such as ^1.4.
type VersionRange struct{ constraints *semver.Constraints }

var errRange = errors.New("must be digest, or a range of versions such as v1.*, ^1.4, ~1.4.2 or >=1.4 <3")

// versionCondition matches the first condition of a range, and captures its operator and version. Package semver
// accepts more than the documented syntax, and would take the variant in 1.4-alpine for a prerelease.
var versionCondition = lazyregexp.New(`^(?:([<>] =|[<>]=? ?|[=^~] ?)?v?(\d+(?:\.\d+){0,2})|v?\*)(?:\.[*x])*(?: |$)`)

// ParseVersionRange parses a list of version conditions that must all hold. The conditions have the same
// meaning as in npm.
func ParseVersionRange(text string) (VersionRange, error) {
	var conditions []string
	// If any version is in the range, then the lowest one is among these.
	lowest := []semver.Version{{}}
	for rest := strings.Join(strings.Fields(strings.ReplaceAll(text, ",", " ")), " "); rest != ""; {
		match := versionCondition().FindStringSubmatch(rest)
		if match == nil {
			return VersionRange{}, errRange
		}
		rest = rest[len(match[0]):]
		operator, number := strings.ReplaceAll(match[1], " ", ""), cmp.Or(match[2], "*")
		if v, err := semver.NewVersion(number); err == nil {
			lowest = append(lowest, *v, v.IncPatch(), v.IncMinor(), v.IncMajor())
		}
		if operator+number == "~0.0.0" {
			number = "0.0" // Unlike npm, package semver takes ~0.0.0 for any version.
		}
		conditions = append(conditions, operator+number)
	}
	constraints, err := semver.NewConstraint(strings.Join(conditions, " "))
	if err != nil {
		return VersionRange{}, errRange
	}
	if !slices.ContainsFunc(lowest, func(v semver.Version) bool { return constraints.Check(&v) }) {
		return VersionRange{}, errors.New("no version is in this range")
	}
	return VersionRange{constraints}, nil
}

// VersionTag is a tag with a version, such as v1.4.2-alpine.
type VersionTag struct {
	version *semver.Version
	// form is the tag with its version numbers replaced by zeros. Only tags of the same form are treated as
	// versions of each other. For example, the tag 1.4 is a moving alias for 1.4.2, and a service that runs
	// 1.4.2 should not be updated to 1.5.0-rc1.
	form string
}

// ParseVersionTag parses an image tag. ok is false if the tag does not contain a version.
func ParseVersionTag(tag string) (t VersionTag, ok bool) {
	number, variant, _ := strings.Cut(tag, "-")
	version, err := semver.NewVersion(number)
	if err != nil {
		return VersionTag{}, false
	}
	form := strings.Repeat("0.", strings.Count(number, ".")+1) + variant
	if strings.HasPrefix(tag, "v") {
		form = "v" + form
	}
	return VersionTag{version, form}, true
}

// Has reports whether the version of a tag is in the range.
func (r VersionRange) Has(t VersionTag) bool {
	return r.constraints != nil && t.version != nil && r.constraints.Check(t.version)
}

// Newer returns the image tags whose version is within the range and is higher than the version of the given
// current tag (the parameter "than"). The highest version comes first.
func (r VersionRange) Newer(than string, tags []string) (out []string) {
	now, _ := ParseVersionTag(than)
	versions := map[string]*semver.Version{}
	for _, tag := range tags {
		if t, ok := ParseVersionTag(tag); ok && t.form == now.form && r.Has(t) && t.version.GreaterThan(now.version) {
			out, versions[tag] = append(out, tag), t.version
		}
	}
	slices.SortFunc(out, func(a, b string) int { return versions[b].Compare(versions[a]) })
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
