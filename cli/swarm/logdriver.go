package swarm

import (
	"errors"
	"fmt"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/flags"
)

func logDriverFlags() flags.Set {
	return flags.Set{
		flags.Text("log-driver", "", `Default log driver for new tasks of services that have none; "" uses the default of each node's engine`),
		flags.List("log-opt", "", "Options of the default log driver, such as max-size=50m; they replace all earlier options"),
	}
}

// setLogDriver applies --log-driver and --log-opt to the cluster's defaults.
func setLogDriver(f flags.Set, defaults *swarm.TaskDefaults) error {
	if !f.AnyChanged("log-driver", "log-opt") {
		return nil
	}
	driver := &swarm.Driver{Name: f.Text("log-driver"), Options: map[string]string{}}
	if !f.Changed("log-driver") && defaults.LogDriver != nil {
		driver.Name = defaults.LogDriver.Name
	}
	for _, option := range f.List("log-opt") {
		key, value, ok := strings.Cut(option, "=")
		if !ok || key == "" {
			return fmt.Errorf("--log-opt %q: must be KEY=VALUE, such as max-size=50m", option)
		}
		driver.Options[key] = value
	}
	switch {
	case driver.Name != "":
		defaults.LogDriver = driver
	case len(driver.Options) > 0:
		return errors.New("--log-opt needs a default log driver: add --log-driver, such as --log-driver json-file")
	default:
		defaults.LogDriver = nil
	}
	return nil
}
