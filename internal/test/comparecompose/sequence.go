// Package comparecompose runs the same generated projects and commands with Docker Compose and with "shoal compose",
// and compares what the application sees after each step. DESIGN.md explains how.
package comparecompose

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// sequence is the life of one project, from an empty folder to its removal.
type sequence struct {
	Seed int
	// Project is the name of the folder, and so of the project.
	Project string
	// Names are the host names and IP addresses to which every process tries to connect.
	Names []string
	// Ports are the ports to which a client tries to connect on every host.
	Ports []int
	Steps []step
}

// step is some edits and one command. The exported fields decide what happens. The others describe the step to the
// rules for intended differences.
type step struct {
	// Files has the new content of the files that change.
	Files map[string]string
	// Push has the images that tags of the registry name from now on.
	Push map[string]string
	// Pull is an image that every host pulls before the command.
	Pull string
	// Env has variables for the command, as NAME=VALUE.
	Env []string
	// Args are the arguments of "docker" or "shoal".
	Args   []string
	Stdin  string
	Output outputKind
	// Broken is the service that this step deploys in a version that cannot run.
	Broken string `json:",omitempty"`

	// verb is the command of Compose, such as "up".
	verb string
	// targets are the services that the command names.
	targets []string
	// isInvalid says that the Compose files have a mistake.
	isInvalid bool
	// project is the content of the folder after the edits.
	project project
}

// outputKind says which part of a command's standard output is compared.
type outputKind string

const (
	outputIgnored outputKind = ""
	// outputLines is the set of lines.
	outputLines outputKind = "lines"
	// outputReport is the report of "probe show".
	outputReport outputKind = "report"
	// outputStates is the service and state of each container in the JSON of "ps".
	outputStates outputKind = "states"
	// outputPort is the port of an address.
	outputPort outputKind = "port"
	// outputFile is the file copiedFile in the project's folder.
	outputFile outputKind = "file"
)

const copiedFile = "copied.txt"

func (s step) hasFlag(flag string) bool { return slices.Contains(s.Args, flag) }

// fingerprint changes whenever a recording of the sequence becomes invalid.
func (s sequence) fingerprint() string {
	text, err := json.Marshal([]any{composeVersion, factsVersion, s})
	if err != nil {
		panic(err) // Strings and numbers always encode.
	}
	return fmt.Sprintf("%.8x", sha256.Sum256(text))
}

// describe returns the edits and the command of a step as a user would make them. Files that existed before are
// shown as the lines that have changed.
func (s sequence) describe(index int) string {
	var text strings.Builder
	current := s.Steps[index]
	before := map[string]string{}
	for _, earlier := range s.Steps[:index] {
		maps.Copy(before, earlier.Files)
	}
	for _, path := range slices.Sorted(maps.Keys(current.Files)) {
		fmt.Fprintf(&text, "  --- %s\n%s", path, changedLines(before[path], current.Files[path]))
	}
	for _, tag := range slices.Sorted(maps.Keys(current.Push)) {
		fmt.Fprintf(&text, "  the registry's %s is now %s\n", tag, current.Push[tag])
	}
	if current.Pull != "" {
		fmt.Fprintf(&text, "  every host pulls %s\n", current.Pull)
	}
	command := strings.Join(slices.Concat(current.Env, []string{"shoal"}, current.Args), " ")
	if current.Stdin != "" {
		command = fmt.Sprintf("printf %q | %s", current.Stdin, command)
	}
	fmt.Fprintf(&text, "  $ %s\n", command)
	return text.String()
}

// changedLines returns the lines between the common beginning and the common end of two texts, with the number of
// the first such line.
func changedLines(before, after string) string {
	removed, added := slices.Collect(strings.Lines(before)), slices.Collect(strings.Lines(after))
	line := 1
	for len(removed) > 0 && len(added) > 0 && removed[0] == added[0] {
		removed, added, line = removed[1:], added[1:], line+1
	}
	for len(removed) > 0 && len(added) > 0 && removed[len(removed)-1] == added[len(added)-1] {
		removed, added = removed[:len(removed)-1], added[:len(added)-1]
	}
	var text strings.Builder
	if before != "" {
		fmt.Fprintf(&text, "  @ line %d\n", line)
	}
	for _, l := range removed {
		fmt.Fprintf(&text, "  - %s\n", strings.TrimSuffix(l, "\n"))
	}
	for _, l := range added {
		fmt.Fprintf(&text, "  + %s\n", strings.TrimSuffix(l, "\n"))
	}
	return text.String()
}

// concerns reports whether the command is for a service, or for the whole project.
func (s step) concerns(service string) bool {
	return len(s.targets) == 0 || slices.Contains(s.targets, service)
}

// deploys reports whether the command must bring a service up to date with the files.
func (s step) deploys(service string) bool {
	model := s.project.find(service)
	isActive := model != nil && (model.profile == "" || slices.Contains(s.Env, enableProfile))
	return s.verb == "up" && isActive && s.concerns(service) && !s.hasFlag("--no-recreate") && !s.isInvalid
}

// writtenIn returns the text that the processes write to their files after a step.
func writtenIn(index int) string { return fmt.Sprint("step ", index+1) }
