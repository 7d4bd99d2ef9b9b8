package nodedata

import (
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// maxNamed is the number of entries that a refusal names.
const maxNamed = 10

// ForCaller removes names and details from a list, unless the caller may read all services.
func ForCaller(c *control.Control, all []api.HeldData) []api.HeldData {
	if c.MayEverywhere(access.Read, access.Services) == nil {
		return all
	}
	const hidden = "the details require the permission to read all services"
	visible := make([]api.HeldData, len(all))
	for i, held := range all {
		visible[i] = api.HeldData{Kind: held.Kind, Description: "a stack's " + string(held.Kind), IsLastCopy: held.IsLastCopy}
		if held.Obstacle != "" {
			visible[i].Obstacle = hidden
		}
		if held.Problem != "" {
			visible[i].Problem = hidden
		}
	}
	return visible
}

// RefuseLastCopies returns an error if a node has the last copy of any data. advice names the ways out.
func RefuseLastCopies(c *control.Control, v *store.View, n *api.Node, advice string) error {
	var names []string
	for _, held := range ForCaller(c, List(c, v, n)) {
		if held.IsLastCopy {
			names = append(names, held.Description)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return refusal("node %s has the last copy of %s: %s", control.NodeName(v, n.ID), strings.Join(shorten(names), ", "), advice)
}

// Refuse returns an error that lists data with its obstacles between two sentences, or nil if the list is empty.
func Refuse(summary string, all []api.HeldData, advice string) error {
	if len(all) == 0 {
		return nil
	}
	var lines []string
	for _, held := range all {
		line := held.Description
		if held.Obstacle != "" {
			line += ": " + held.Obstacle
		}
		lines = append(lines, line)
	}
	return refusal("%s:\n  %s\n%s", summary, strings.Join(shorten(lines), "\n  "), advice)
}

func shorten(names []string) []string {
	names = slices.Compact(names)
	if len(names) <= maxNamed {
		return names
	}
	return append(names[:maxNamed], fmt.Sprintf("and %d more", len(names)-maxNamed))
}

func refusal(format string, args ...any) error {
	return api.WithCode(errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(format, args...)), api.ReasonNodeHasData)
}
