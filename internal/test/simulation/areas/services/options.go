package services

import (
	"fmt"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
)

const (
	// areaLabel marks the services that this area has created.
	areaLabel = "sim.services"
	// servicePort is the port on which the applications of play.Run.Image listen.
	servicePort = 80
)

// flagsOf returns the flags of "service create" or "service update" for the arguments of a step. A key that begins
// with "shoal." is a label, and any key that has no case below is a flag with the same name.
func flagsOf(r *play.Run, step story.Args, updating bool) (flags []string) {
	list := func(name, value string) {
		if updating {
			name += "-add"
		}
		flags = append(flags, "--"+name, value)
	}
	for _, arg := range step {
		switch key, value := arg.Key, arg.Value; key {
		case "name", "detach":
		case "image":
			if updating {
				flags = append(flags, "--image", r.Image(value))
			}
		case "app":
			list("env", "SIM_APP="+value)
		case "port":
			list("publish", fmt.Sprintf("%s:%d", value, servicePort))
		case "host-port":
			list("publish", fmt.Sprintf("mode=host,published=%s,target=%d", value, servicePort))
		case "on":
			list("constraint", "node.hostname=="+value)
		case "health":
			flags = append(flags, "--health-cmd", "/app health", "--health-interval", value, "--health-start-period", "10s")
		case "constraint", "network", "secret", "config", "placement-pref", "mount":
			list(key, value)
		default:
			if strings.HasPrefix(key, api.SettingPrefix) {
				list("label", key+"="+value)
			} else {
				flags = append(flags, "--"+key+"="+value)
			}
		}
	}
	return flags
}

// drawUpdateSettings sometimes adds settings for updates and rollbacks.
func drawUpdateSettings(d *play.Draft, args story.Args) story.Args {
	if d.Chance(0.4) {
		args = args.With("update-order", play.OneOf(d, "start-first", "start-first", "stop-first"))
	}
	if d.Chance(0.35) {
		args = args.With("update-failure-action", play.OneOf(d, "rollback", "rollback", "rollback", "continue"))
	}
	if d.Chance(0.25) {
		args = withOneOf(d, args,
			[]any{"update-parallelism", play.OneOf(d, 0, 2)},
			[]any{"update-delay", "3s"},
			[]any{"update-monitor", play.OneOf(d, "2s", "12s")},
			[]any{"update-max-failure-ratio", 0.5},
			[]any{"rollback-order", "start-first"},
			[]any{"shoal.start-timeout", "10s"},
		)
	}
	return args
}

// withOneOf adds one of several lists of alternating keys and values.
func withOneOf(d *play.Draft, args story.Args, choices ...[]any) story.Args {
	for _, arg := range story.NewArgs(play.OneOf(d, choices...)...) {
		args = args.With(arg.Key, arg.Value)
	}
	return args
}

// withRareSetting adds a setting that few services have.
func withRareSetting(d *play.Draft, args story.Args) story.Args {
	return withOneOf(d, args,
		[]any{"restart-condition", play.OneOf(d, "on-failure", "none")},
		[]any{"restart-max-attempts", 2},
		[]any{"replicas-max-per-node", 1},
		[]any{"reserve-cpu", 2.5},
		[]any{"limit-memory", "256m", "shoal.memory-swap", "64m", "shoal.memory-swappiness", 10},
		[]any{"stop-grace-period", "2s", "app", "stop=1m"},
		[]any{"placement-pref", "spread=node.labels.zone", "shoal.prefer", "node.labels.zone"},
		[]any{"shoal.allow-from", play.OneOf(d, "none", "any:80")},
		[]any{"shoal.ready", "start"},
		[]any{"shoal.revision", fmt.Sprint("v", d.IntN(100))},
		[]any{"shoal.stay", true},
	)
}

// drawImage returns the name of an image for an update. About a third of the images are bad.
func drawImage(d *play.Draft, s play.Service) string {
	good := "web"
	if s.Job {
		good = "job"
	} else if s.Volume != "" {
		good = "db"
	}
	kind := good
	if d.Chance(0.35) {
		kind = play.OneOf(d, "crash", "crash", "missing", "missing", "deaf", "errors")
	}
	return fmt.Sprint(kind, ":", 2+d.IntN(3))
}

// maybeDetach sometimes makes a command return at once, so that the next step meets its update.
func maybeDetach(d *play.Draft, args story.Args) story.Args {
	if d.Chance(0.3) {
		return args.With("detach", true)
	}
	return args
}

// onService returns an action's Draw function that chooses a service among those that a filter accepts, and then lets
// draw, if it is not nil, add more arguments.
func onService(accept func(play.Service) bool, draw func(*play.Draft, play.Service, story.Args) story.Args) func(*play.Draft) (story.Args, bool) {
	return func(d *play.Draft) (story.Args, bool) {
		s, found := d.Service(accept)
		args := story.NewArgs("name", s.Name)
		if found && draw != nil {
			args = draw(d, s, args)
		}
		return args, found
	}
}

func isLongRunning(s play.Service) bool { return !s.Job }
func isReplicated(s play.Service) bool  { return !s.Job && !s.Global }
func isJob(s play.Service) bool         { return s.Job }

// isStateless accepts the replicated services whose number of replicas may grow.
func isStateless(s play.Service) bool { return isReplicated(s) && s.Volume == "" }
