package comparecompose

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/shoal-cluster/shoal/internal/test/comparecompose/probe"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// factsVersion is part of each recording's fingerprint. Raise it when the probe or this file reports something else.
const factsVersion = 1

// facts is an observation after a step. Its keys are "SUBJECT KIND" or "SUBJECT KIND NAME":
//
//	command exit code, command output        of the step's command
//	command env A, command file /data/web    what the probe saw in "run" or "exec"
//	client port 10010                        the service that answers at a published port
//	web running, web starts                  the processes that run, and those that started in this step
//	web env A, web file /data/web            what the processes of a service see
//	web name db                              the service that answers under a name
type facts map[string]string

const (
	command  = "command"
	exitCode = command + " exit code"
	// absent stands for a key that an observation does not have.
	absent = "(none)"
)

func (f facts) get(key string) string {
	if value, exists := f[key]; exists {
		return value
	}
	return absent
}

// count returns a number of processes, such as that of "web starts".
func (f facts) count(key string) int {
	n, _ := strconv.Atoi(f[key])
	return n
}

// add adds what several processes or clients see. If they disagree, the value lists all that they see.
func (f facts) add(subject string, views []facts) {
	for _, view := range views {
		for key := range view {
			var values []string
			for _, other := range views {
				values = append(values, other.get(key))
			}
			f[subject+" "+key] = strings.Join(sortedSet(values), " | ")
		}
	}
}

func sortedSet(values []string) []string { return slices.Compact(slices.Sorted(slices.Values(values))) }

// viewOf returns the facts of one report.
func viewOf(report probe.Report) facts {
	view := facts(maps.Clone(report.Facts))
	for name, peer := range report.Peers {
		view["name "+name] = peer.Service
		if prefix, isSecond := strings.CutSuffix(name, "-2"); isSecond && report.Peers[prefix+"-1"] == peer {
			view["name "+name] += ", but the first replica"
		}
	}
	return view
}

// commandFacts returns the exit code of a step's command, and the part of its output that is compared.
func commandFacts(kind outputKind, result testbed.Result, copied string) facts {
	f := facts{exitCode: strconv.Itoa(result.Code)}
	output := strings.TrimSpace(result.Stdout)
	switch kind {
	case outputIgnored:
		return f
	case outputReport:
		// Progress, such as that of a build, may come before the report.
		var report probe.Report
		if json.Unmarshal([]byte(output[strings.LastIndexByte(output, '\n')+1:]), &report) == nil {
			f.add(command, []facts{viewOf(report)})
		}
		return f
	case outputLines:
		output = strings.Join(sortedSet(strings.Split(output, "\n")), ", ")
	case outputStates:
		output = containerStates(output)
	case outputPort:
		output = output[strings.LastIndexByte(output, ':')+1:]
	case outputFile:
		output = copied
	}
	f[command+" output"] = output
	return f
}

// containerStates summarizes the output of "ps --format json", which has one object in each line.
func containerStates(output string) string {
	var states []string
	for line := range strings.Lines(output) {
		var container struct{ Service, State string }
		if err := json.Unmarshal([]byte(line), &container); err != nil {
			return fmt.Sprintf("%v: %s", err, line)
		}
		states = append(states, container.Service+" "+container.State)
	}
	slices.Sort(states)
	return strings.Join(states, ", ")
}
