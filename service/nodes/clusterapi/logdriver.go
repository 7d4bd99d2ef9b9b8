package clusterapi

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// normalizeLogDriver validates the cluster's default log driver, and replaces an empty driver with nil.
func normalizeLogDriver(defaults *swarm.TaskDefaults) error {
	d := defaults.LogDriver
	switch {
	case d == nil || d.Name == "" && len(d.Options) == 0:
		defaults.LogDriver = nil
	case d.Name == "" || strings.ContainsAny(d.Name, " \t\r\n"):
		return control.Invalid("default log driver %q (--log-driver): must be the name of a log driver, such as local or journald", d.Name)
	case d.Name == "json-file" || d.Name == "local":
		return cmp.Or(validateLogFileOptions(d), validateLogAttributes(d))
	default:
		return validateLogAttributes(d)
	}
	return nil
}

// validateLogFileOptions checks the options of the drivers that write files. The engine reads their values only when
// a container starts, so a mistake would make every new task of the cluster fail.
func validateLogFileOptions(d *swarm.Driver) error {
	compress := d.Name == "local"
	files := 0
	for _, key := range slices.Sorted(maps.Keys(d.Options)) {
		value := d.Options[key]
		var err error
		switch key {
		case "max-size":
			if size, err := units.FromHumanSize(value); err != nil || size <= 0 {
				return control.Invalid("default log option max-size=%s (--log-opt): must be a size, such as 20m", value)
			}
		case "max-file":
			if files, err = strconv.Atoi(value); err != nil || files < 1 {
				return control.Invalid("default log option max-file=%s (--log-opt): must be a positive number", value)
			}
		case "compress":
			if compress, err = strconv.ParseBool(value); err != nil {
				return control.Invalid("default log option compress=%s (--log-opt): must be true or false", value)
			}
		case "env", "env-regex", "labels", "labels-regex", "tag", "mode", "max-buffer-size":
		default:
			return control.Invalid("default log option %q (--log-opt): log driver %s has no such option", key, d.Name)
		}
	}
	hasOneFile := files == 1 || files == 0 && d.Name == "json-file"
	if compress && hasOneFile {
		return control.Invalid("default log driver %s cannot compress a single file: set --log-opt max-file=2 or more, or --log-opt compress=false", d.Name)
	}
	return nil
}

// checkLogDriver rejects a new default log driver that some node would not use.
func checkLogDriver(v *store.View, was, is *swarm.Driver) error {
	if is == nil || specs.Same(was, is) {
		return nil
	}
	for n := range v.Nodes.All() {
		if !n.HasLeft() && !scheduler.HasLogDriver(n, is.Name) {
			return control.Invalid("default log driver %q (--log-driver): the engine of node %s has no such driver: check the name, or install the plugin there",
				is.Name, control.NodeName(v, n.ID))
		}
	}
	return nil
}
