package comparecompose

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/internal/test/comparecompose/probe"
)

// comparison is the state of a sequence at one step, with the observations of both products up to that step.
type comparison struct {
	steps          []step
	index          int
	compose, shoal []facts
}

// mismatch is a fact that differs between the two products.
type mismatch struct {
	key string
	// The parts of the key.
	subject, kind, name string
	// The two values.
	compose, shoal string
}

func (c comparison) step() step { return c.steps[c.index] }

// evaluate returns the names of the intended differences in the current step, and a line for each other difference.
func (c comparison) evaluate() (intended, unexplained []string) {
	compose, shoal := c.composeNow(), c.shoalNow()
	for _, key := range sortedSet(slices.AppendSeq(slices.Collect(maps.Keys(compose)), maps.Keys(shoal))) {
		m := mismatch{key: key, compose: compose.get(key), shoal: shoal.get(key)}
		if m.compose == m.shoal {
			continue
		}
		var rest string
		m.subject, rest, _ = strings.Cut(key, " ")
		m.kind, m.name, _ = strings.Cut(rest, " ")
		if starts := m.subject + " starts"; m.isScratchFile() && compose.get(starts) != shoal.get(starts) {
			continue // The file only shows again that one product has replaced the container.
		}
		if i := slices.IndexFunc(differences, func(d difference) bool { return d.explains(c, m) }); i >= 0 {
			intended = append(intended, differences[i].name)
		} else {
			unexplained = append(unexplained, fmt.Sprintf("DIFFERENT %s: Docker Compose %q, shoal %q", key, m.compose, m.shoal))
		}
	}
	return intended, unexplained
}

// at returns the comparison as it was at an earlier step.
func (c comparison) at(index int) comparison {
	c.index = index
	return c
}

func (c comparison) composeNow() facts { return c.compose[c.index] }

func (c comparison) shoalNow() facts { return c.shoal[c.index] }

// shoalBefore returns a fact of shoal from the previous step.
func (c comparison) shoalBefore(key string) string {
	if c.index == 0 {
		return absent
	}
	return c.shoal[c.index-1].get(key)
}

// serviceOf returns the service that a fact is about. For the facts of a command, it is the service that the command names.
func (c comparison) serviceOf(m mismatch) string {
	if m.subject == command && len(c.step().targets) > 0 {
		return c.step().targets[0]
	}
	return m.subject
}

// composeHasCreated reports whether Docker Compose has given a service a new container in this step.
func (c comparison) composeHasCreated(service string) bool {
	now := c.composeNow()
	return now.count(service+" starts") > 0 && now.get(service+" file "+probe.Scratch+"/"+service) == absent
}

func (m mismatch) isScratchFile() bool {
	return m.kind == "file" && strings.HasPrefix(m.name, probe.Scratch+"/")
}
