// Package suggest adds the most similar name to messages about an unknown service or stack.
package suggest

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/nearest"
)

// listTimeout limits how long a suggestion may delay the message.
const listTimeout = 3 * time.Second

// UnknownService marks the error of a command as being about an unknown service, so that Error adds suggestions to it.
func UnknownService(name string, err error) error {
	return api.WithReason(err, api.NotFound(api.KindService, name))
}

// UnknownStack is like UnknownService, for a stack.
func UnknownStack(name string, err error) error {
	return api.WithReason(err, api.NotFound(api.KindStack, name))
}

// UnknownStackOrService is like UnknownService, for a name that may be either.
func UnknownStackOrService(name string, err error) error {
	return api.WithReason(err, api.NotFound("", name))
}

// Error adds suggestions to the error of a command. It returns other errors, and nil, unchanged and without a request.
func Error(ctx context.Context, cli *command.CLI, err error) error {
	if lines := lookUp(ctx, cli, api.ReasonsOf(err)); lines != "" {
		return fmt.Errorf("%w%s", err, lines)
	}
	return err
}

// NothingInStack prints Docker's message for an unknown stack, for the commands that succeed nevertheless.
func NothingInStack(ctx context.Context, cli *command.CLI, stack string) {
	lines := lookUp(ctx, cli, []api.Reason{api.NotFound(api.KindStack, stack)})
	fmt.Fprintln(cli.Err, "Nothing found in stack: "+stack+lines)
}

// expects reports whether an error is about a name that should have been a service's, or a stack's.
func expects(r api.Reason) (service, stack bool) {
	if r.Code != api.ReasonNotFound {
		return false, r.Code == api.ReasonNoReleases || r.Code == api.ReasonNotFromGit
	}
	switch r.Kind {
	case api.KindService, api.KindTask:
		return true, false
	case api.KindStack, api.KindQuota:
		return false, true
	}
	return r.Kind == "", r.Kind == ""
}

func lookUp(ctx context.Context, cli *command.CLI, reasons []api.Reason) string {
	isUnknown := slices.ContainsFunc(reasons, func(r api.Reason) bool {
		service, stack := expects(r)
		return service || stack
	})
	if !isUnknown || cli.Client == nil {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	// The list has only the services that the caller may see. If the request fails, there is no suggestion.
	list, _ := cli.Client.ServiceList(ctx, swarm.ServiceListOptions{})
	var services, stacks []string
	for _, s := range list {
		services = append(services, s.Spec.Name)
		if stack := s.Spec.Labels[api.StackLabel]; stack != "" {
			stacks = append(stacks, stack)
		}
	}
	slices.Sort(services)
	slices.Sort(stacks)
	return suggestions(reasons, services, slices.Compact(stacks))
}

// suggestions returns a question for each unknown name that has a similar name. Each starts with a line break.
func suggestions(reasons []api.Reason, services, stacks []string) string {
	var lines []string
	for _, r := range reasons {
		var known []string
		service, stack := expects(r)
		if stack {
			known = append(known, stacks...)
		}
		if service {
			known = append(known, services...)
		}
		if names := similar(r.Name, known); len(names) > 0 {
			lines = append(lines, "\nDid you mean '"+strings.Join(names, "' or '")+"'?")
		}
	}
	return strings.Join(slices.Compact(lines), "")
}

const (
	maxSuggestions = 3
	// minTypoLength excludes names that are so short that every other short name is similar.
	minTypoLength = 3
)

// similar returns the known names that the user may have meant. People often leave out the stack, as in web for shop_web.
func similar(name string, known []string) []string {
	if slices.Contains(known, name) {
		return nil // Something else is missing, such as a revision of the service.
	}
	inStacks := func(key string) []string {
		found := slices.DeleteFunc(slices.Clone(known), func(full string) bool { return !strings.HasSuffix(full, "_"+key) })
		return found[:min(len(found), maxSuggestions)]
	}
	if found := inStacks(name); len(found) > 0 || len(name) < minTypoLength {
		return found
	}
	// People also name a stack where a service is expected.
	related := slices.DeleteFunc(slices.Clone(known), func(other string) bool { return !strings.HasPrefix(other, name+"_") })
	if len(related) > 0 {
		return related[:min(len(related), maxSuggestions)]
	}
	candidates := slices.Clone(known)
	for _, full := range known {
		if _, key, _ := strings.Cut(full, "_"); len(key) >= minTypoLength {
			candidates = append(candidates, key)
		}
	}
	switch best := nearest.Word(name, candidates); {
	case best == "":
		return nil
	case slices.Contains(known, best):
		return []string{best}
	default:
		return inStacks(best)
	}
}
