package engine

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	// AppLabel is the image label that describes the application, such as "kind=db,ready=3s".
	AppLabel = "sim.app"
	// AppVariable is the environment variable that overrides single fields of AppLabel. It has the same format.
	AppVariable = "SIM_APP"
	// AppCommand is the command whose arguments override both, as in "simulate kind=job exit=1". One-off tasks need it,
	// because they have the image and the variables of their service.
	AppCommand = "simulate"
)

// AppKind is a kind of application.
type AppKind string

// These are the kinds of applications.
const (
	// Web listens on its port.
	Web AppKind = "web"
	// DB listens, and appends a record to a file in each writable volume or bound directory about once a second.
	DB AppKind = "db"
	// Job does not listen, and exits with the code Exit after the time Run.
	Job AppKind = "job"
	// Crash exits with code 1 after the time Run. It listens if it gets as far as the time Ready.
	Crash AppKind = "crash"
	// Deaf runs, but never listens, and fails its health check.
	Deaf AppKind = "deaf"
	// Errors listens and passes its health check, but answers requests with status 500.
	Errors AppKind = "errors"
)

// App says what the application in a container does.
type App struct {
	Kind  AppKind       // The key is "kind", and the default is Web.
	Port  uint16        // The key is "port", and the default is 80.
	Ready time.Duration // Ready is the time from the start until the application listens. The key is "ready", and the default is 1s.
	Run   time.Duration // Run is the lifetime of a Job or a Crash. The key is "run", and the default is 500ms.
	Stop  time.Duration // Stop is the time from the stop signal until the exit. The key is "stop", and the default is 100ms.
	Exit  int           // Exit is the exit code of a Job. The key is "exit", and the default is 0.
}

// ParseApp returns the App that lists of fields describe, such as "kind=db,ready=3s". Later fields override earlier ones.
func ParseApp(lists ...string) (App, error) {
	app := App{Kind: Web, Port: 80, Ready: time.Second, Run: 500 * time.Millisecond, Stop: 100 * time.Millisecond}
	for field := range strings.SplitSeq(strings.Join(lists, ","), ",") {
		if field == "" {
			continue
		}
		key, value, _ := strings.Cut(field, "=")
		if err := app.set(key, value); err != nil {
			return App{}, fmt.Errorf("field %q: %w", field, err)
		}
	}
	return app, nil
}

func (a *App) set(key, value string) (err error) {
	switch key {
	case "kind":
		a.Kind = AppKind(value)
		if !slices.Contains([]AppKind{Web, DB, Job, Crash, Deaf, Errors}, a.Kind) {
			err = errors.New("the kinds are web, db, job, crash, deaf and errors")
		}
	case "port":
		var port uint64
		port, err = strconv.ParseUint(value, 10, 16)
		a.Port = uint16(port)
	case "ready":
		a.Ready, err = time.ParseDuration(value)
	case "run":
		a.Run, err = time.ParseDuration(value)
	case "stop":
		a.Stop, err = time.ParseDuration(value)
	case "exit":
		a.Exit, err = strconv.Atoi(value)
	default:
		err = errors.New("the keys are kind, port, ready, run, stop and exit")
	}
	return err
}

// Listens reports whether the application opens its port when it is ready.
func (a App) Listens() bool { return a.Kind != Job && a.Kind != Deaf }

// variable returns the last value of an environment variable.
func variable(env []string, name string) string {
	for _, entry := range slices.Backward(env) {
		if value, ok := strings.CutPrefix(entry, name+"="); ok {
			return value
		}
	}
	return ""
}

// commandFields returns the fields of an App that a container's command overrides, or "".
func commandFields(command []string) string {
	if i := slices.Index(command, AppCommand); i >= 0 {
		return strings.Join(command[i+1:], ",")
	}
	return ""
}
