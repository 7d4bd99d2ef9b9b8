// Package suggest adds the most similar name to messages about an unknown service or stack.
//
// It recognizes the messages by their text, because most come from the daemon, whose API has Docker's untyped errors.
// The messages themselves stay unchanged, because scripts match them.
package suggest

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cli/command"
	"shoal/cluster/api"
	"shoal/cluster/lib/nearest"
)

// listTimeout limits how long a suggestion may delay the message.
const listTimeout = 3 * time.Second

// In each of these patterns, the one group that matches is the unknown name.
var (
	unknownService = regexp.MustCompile(`(?m)\b(?:service|task) (\S+) not found|(?:no such (?:task or )?service:|no service or task) (\S+)$`)
	unknownStack   = regexp.MustCompile(`(?m)[Nn]othing found in stack: (\S+)$|\b(?:stack|quota) (\S+) (?:not found|has no releases|does not deploy from)`)
	unknownEither  = regexp.MustCompile(`(?m)no such stack or service: (\S+)$`)
)

// Error adds suggestions to the error of a command. It returns other errors, and nil, unchanged and without a request.
func Error(ctx context.Context, cli *command.CLI, err error) error {
	if err == nil {
		return nil
	}
	if lines := lookUp(ctx, cli, err.Error()); lines != "" {
		return fmt.Errorf("%w%s", err, lines)
	}
	return err
}

// NothingInStack prints Docker's message for an unknown stack, for the commands that succeed nevertheless.
func NothingInStack(ctx context.Context, cli *command.CLI, stack string) {
	message := "Nothing found in stack: " + stack
	fmt.Fprintln(cli.Err, message+lookUp(ctx, cli, message))
}

func lookUp(ctx context.Context, cli *command.CLI, message string) string {
	isUnknown := unknownService.MatchString(message) || unknownStack.MatchString(message) || unknownEither.MatchString(message)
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
	return suggestions(message, services, slices.Compact(stacks))
}

// suggestions returns a question for each unknown name in a message that has a similar name. Each starts with a line break.
func suggestions(message string, services, stacks []string) string {
	var lines []string
	add := func(pattern *regexp.Regexp, known []string) {
		for _, match := range pattern.FindAllStringSubmatch(message, -1) {
			if names := similar(strings.Join(match[1:], ""), known); len(names) > 0 {
				lines = append(lines, "\nDid you mean '"+strings.Join(names, "' or '")+"'?")
			}
		}
	}
	add(unknownService, services)
	add(unknownStack, stacks)
	add(unknownEither, slices.Concat(stacks, services))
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
