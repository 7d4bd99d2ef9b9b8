package api

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"text/template"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
)

// Global reports whether the service mode is global or global job, in which each task is tied to a node.
func Global(m swarm.ServiceMode) bool { return m.Global != nil || m.GlobalJob != nil }

// Job reports whether the service mode is a job mode, in which tasks run to completion.
func Job(m swarm.ServiceMode) bool { return m.ReplicatedJob != nil || m.GlobalJob != nil }

// MaxTasks is the maximum number of tasks of one service, which also limits the memory needed to plan the
// service. A whole cluster is designed for about the same number of tasks.
const MaxTasks = 1_000_000

// MaxHistory is the maximum number of tasks kept for one slot, including tasks that have exited.
const MaxHistory = 1000

// Replicas returns the number of slots of a replicated service.
func Replicas(m swarm.ServiceMode) int {
	if r := m.Replicated; r != nil && r.Replicas != nil {
		return int(min(*r.Replicas, MaxTasks))
	}
	return 1
}

// JobSize returns how many tasks of a replicated job must complete, and how many may
// run at once.
func JobSize(m swarm.ServiceMode) (total, concurrent uint64) {
	total, concurrent = 1, 1
	j := m.ReplicatedJob
	if j == nil {
		return total, concurrent
	}
	if j.MaxConcurrent != nil {
		concurrent = min(*j.MaxConcurrent, MaxTasks)
	}
	if j.TotalCompletions != nil {
		total = min(*j.TotalCompletions, MaxTasks)
	}
	return total, concurrent
}

// Defaults for fields that a service's spec leaves out.
const (
	DefaultStopGrace = 10 * time.Second
	// DefaultMonitor is how long an update watches a new running task for failures.
	DefaultMonitor = 5 * time.Second
	// DefaultRestartDelay is shorter than Swarm's 5 s. The restart backoff already slows down crash loops, so
	// a task can restart quickly after a single crash.
	DefaultRestartDelay = time.Second
	// limitedRestartDelay is the default delay if the restart policy limits the number of attempts. It equals
	// Swarm's delay, so that a dependency such as a database has as much time to start as in Swarm before the
	// attempts run out.
	limitedRestartDelay = 5 * time.Second
)

// RestartDelay returns the delay before a restart under a policy.
func RestartDelay(p *swarm.RestartPolicy) time.Duration {
	switch {
	case p == nil:
		return DefaultRestartDelay
	case p.Delay != nil:
		return *p.Delay
	case p.MaxAttempts != nil && *p.MaxAttempts > 0:
		return limitedRestartDelay
	}
	return DefaultRestartDelay
}

// OrList joins the allowed values of a field for a message: "a, b or c".
func OrList[S ~string](values ...S) string {
	var b strings.Builder
	for i, v := range values {
		switch {
		case i == 0:
		case i == len(values)-1:
			b.WriteString(" or ")
		default:
			b.WriteString(", ")
		}
		b.WriteString(string(v))
	}
	return b.String()
}

// maxSignal is the last real-time signal of Linux.
const maxSignal = 64

// KnownSignal reports whether Docker Engine on Linux can send a signal, given as a number or as a name with
// or without the SIG prefix. Docker Engine itself checks the signal only when it creates a container, which
// is too late to reject the service.
func KnownSignal(s string) bool {
	if n, err := strconv.Atoi(s); err == nil {
		return n >= 1 && n <= maxSignal
	}
	name := strings.TrimPrefix(strings.ToUpper(s), "SIG")
	for _, end := range []struct {
		prefix string
		most   int
	}{{"RTMIN+", 15}, {"RTMAX-", 14}} {
		if offset, ok := strings.CutPrefix(name, end.prefix); ok {
			n, err := strconv.Atoi(offset)
			return err == nil && n >= 1 && n <= end.most && strconv.Itoa(n) == offset
		}
	}
	return slices.Contains(signalNames(), name)
}

func signalNames() []string {
	return strings.Fields("ABRT ALRM BUS CHLD CLD CONT FPE HUP ILL INT IO IOT KILL PIPE POLL PROF PWR QUIT " +
		"RTMAX RTMIN SEGV STKFLT STOP SYS TERM TRAP TSTP TTIN TTOU URG USR1 USR2 VTALRM WINCH XCPU XFSZ")
}

// Capabilities normalizes the lists of capabilities to add and to drop: full names
// (net_admin becomes CAP_NET_ADMIN), sorted and without duplicates. Adding takes
// precedence over dropping, and ALL replaces the rest of its list.
func Capabilities(add, drop []string) (adds, drops []string) {
	adds, drops = fullCapabilityNames(add), fullCapabilityNames(drop)
	if slices.Contains(drops, "ALL") {
		drops = []string{"ALL"}
	}
	if slices.Contains(adds, "ALL") {
		return []string{"ALL"}, drops
	}
	drops = slices.DeleteFunc(drops, func(name string) bool { return slices.Contains(adds, name) })
	return adds, drops
}

func fullCapabilityNames(list []string) []string {
	var out []string
	for _, name := range list {
		if name = Capability(name); name != "" {
			out = append(out, name)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// Capability returns the full name of a Linux capability. ALL and RESET stay as they
// are.
func Capability(name string) string {
	name = strings.ToUpper(strings.TrimSpace(name))
	if name == "" || name == "ALL" || name == "RESET" || strings.HasPrefix(name, "CAP_") {
		return name
	}
	return "CAP_" + name
}

// Predefined networks exist on every Docker Engine and can be used by services. As in Docker Swarm, there are
// two: host and bridge. They are not stored, and cannot be created, changed or removed. A spec refers to them
// by ID, like any other network.

// HostNetwork and BridgeNetwork are the IDs of the predefined networks.
const (
	HostNetwork   = "predefinednetworkhost0000"
	BridgeNetwork = "predefinednetworkbridge00"
)

// predefinedLabel is Docker's label of predefined networks.
const predefinedLabel = "com.docker.swarm.predefined"

// Predefined returns the predefined network with the given ID or name.
func Predefined(ref string) (*Network, bool) {
	var id, name string
	switch ref {
	case HostNetwork, "host":
		id, name = HostNetwork, "host"
	case BridgeNetwork, "bridge":
		id, name = BridgeNetwork, "bridge"
	default:
		return nil, false
	}
	n := &Network{Meta: Meta{ID: id}}
	n.Spec = swarm.NetworkSpec{
		Annotations:         swarm.Annotations{Name: name, Labels: map[string]string{predefinedLabel: "true"}},
		DriverConfiguration: &swarm.Driver{Name: name},
		Scope:               "swarm",
	}
	return n, true
}

// PredefinedOf returns the predefined networks that a spec uses.
func PredefinedOf(t *swarm.TaskSpec) (out []*Network) {
	for _, a := range t.Networks {
		if n, ok := Predefined(a.Target); ok {
			out = append(out, n)
		}
	}
	return out
}

// Sources provides the values that the template of a secret or config can use in addition to Placeholders:
// the task's other secrets and configs, looked up by target, and the task's environment variables.
type Sources struct {
	Secret, Config func(target string) (string, error)
	Env            func(name string) string
}

// missingFileError is the error for a secret or config that a template refers to but the task does not have. It has
// its own type so that it can be extracted from the template engine's error, which quotes the template.
type missingFileError struct{ text string }

func (m *missingFileError) Error() string { return m.text }

// Missing returns the error that a Sources function reports for a secret or config that the task does not have.
func Missing(kind Kind, target string) error {
	return &missingFileError{fmt.Sprintf("%s target %s not found", kind, target)}
}

// Expand renders the template of a secret or config. Errors give the line number but never quote the text,
// which may be secret.
func (p *Placeholders) Expand(text []byte, from Sources) ([]byte, error) {
	t, err := parseTemplate(text, from)
	if err != nil {
		return nil, err
	}
	var b bytes.Buffer
	if err := t.Execute(&b, p); err != nil {
		var m *missingFileError
		if errors.As(err, &m) {
			return nil, m
		}
		return nil, templateError(err, "the template cannot be expanded")
	}
	return b.Bytes(), nil
}

// CheckTemplate returns an error if text is not a valid template. It does not check the values that the
// template refers to, because they are known only when a task is created.
func CheckTemplate(text []byte) error {
	_, err := parseTemplate(text, Sources{})
	return err
}

func parseTemplate(text []byte, from Sources) (*template.Template, error) {
	t, err := template.New("").Funcs(functions).Funcs(template.FuncMap{
		"secret": from.Secret, "config": from.Config, "env": from.Env,
	}).Option("missingkey=error").Parse(string(text))
	if err != nil {
		return nil, templateError(err, "the template is malformed")
	}
	return t, nil
}

// templateErrorLine matches the line number in the template engine's errors.
var templateErrorLine = lazyregexp.New(`^template: :(\d+):`)

func templateError(err error, what string) error {
	if m := templateErrorLine().FindStringSubmatch(err.Error()); m != nil {
		return fmt.Errorf("placeholder in line %s: %s", m[1], what)
	}
	return fmt.Errorf("placeholder: %s", what)
}
