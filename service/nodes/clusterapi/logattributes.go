package clusterapi

import (
	"regexp"
	"slices"
	"text/template/parse"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/service/control"
)

// attributeDrivers are the built-in log drivers that read the options tag, env-regex and labels-regex in the same way.
var attributeDrivers = []string{"awslogs", "fluentd", "gcplogs", "gelf", "journald", "json-file", "local", "splunk", "syslog"}

// logTagFields are the fields that the engine offers to the template in the option tag.
var logTagFields = []string{
	"Command", "Config", "ContainerArgs", "ContainerCreated", "ContainerEntrypoint", "ContainerEnv", "ContainerID", "ContainerImageID",
	"ContainerImageName", "ContainerLabels", "ContainerName", "DaemonName", "ExtraAttributes", "FullID", "Hostname", "ID", "ImageFullID",
	"ImageID", "ImageName", "LogPath", "Name",
}

// validateLogAttributes checks the options that add attributes to log lines. The engine reads them only when a
// container starts, so a mistake would make every new task of the cluster fail.
func validateLogAttributes(d *swarm.Driver) error {
	if !slices.Contains(attributeDrivers, d.Name) {
		return nil
	}
	for _, key := range []string{"env-regex", "labels-regex"} {
		if _, err := regexp.Compile(d.Options[key]); err != nil {
			return control.Invalid("default log option %s=%s (--log-opt): %v", key, d.Options[key], err)
		}
	}
	tag := d.Options["tag"]
	tree := parse.New("tag")
	tree.Mode = parse.SkipFuncCheck
	if _, err := tree.Parse(tag, "", "", map[string]*parse.Tree{}); err != nil {
		return control.Invalid("default log option tag=%s (--log-opt): %v", tag, err)
	}
	for _, field := range topLevelFields(tree) {
		if !slices.Contains(logTagFields, field) {
			return control.Invalid("default log option tag=%s (--log-opt): a log tag has no field %s: use a field such as {{.Name}} or {{.ImageName}}", tag, field)
		}
	}
	return nil
}

// topLevelFields returns the fields that a template reads outside of blocks such as "range", which change the meaning of the dot.
func topLevelFields(tree *parse.Tree) (fields []string) {
	for _, node := range tree.Root.Nodes {
		action, ok := node.(*parse.ActionNode)
		if !ok {
			continue
		}
		for _, command := range action.Pipe.Cmds {
			for _, arg := range command.Args {
				if field, ok := arg.(*parse.FieldNode); ok {
					fields = append(fields, field.Ident[0])
				}
			}
		}
	}
	return fields
}
