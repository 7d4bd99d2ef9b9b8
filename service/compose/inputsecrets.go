package compose

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// secretData returns the data of a secret. If the cluster has that data, it returns a reference, which the leader replaces.
func (c converter) secretData(key string, o types.FileObjectConfig) ([]byte, error) {
	s := c.disk.inputs
	if s == nil {
		return c.data("secrets."+key, o)
	}
	source, isMissing := c.secretSource(key, o)
	delete(s.dataFrom, key)
	if o.Environment != "" {
		s.inSecrets[o.Environment] = true
	}
	if v, isDefault := s.defaults[o.Environment]; isDefault {
		s.use(v.Name) // The sources must record the value, because nothing else stores it.
		return []byte(v.Value.Reveal()), nil
	}
	if o.Environment != "" && slices.Contains(s.cluster.Variables, o.Environment) {
		return api.VariableReference(o.Environment), nil
	}
	if source != "" {
		s.dataFrom[key] = source
	}
	if !isMissing || strings.TrimSuffix(s.cluster.DataFrom[key], decryptedSuffix) != source {
		return c.data("secrets."+key, o)
	}
	s.dataFrom[key] = s.cluster.DataFrom[key]
	if note := fmt.Sprintf("secret %s keeps its content, because %s is missing here", key, source); !slices.Contains(s.notes, note) {
		s.notes = append(s.notes, note)
	}
	return []byte(api.KeptSecretData), nil
}

// secretSource describes where a secret gets its data from, and reports whether this machine does not have that source.
func (c converter) secretSource(key string, o types.FileObjectConfig) (source string, isMissing bool) {
	s := c.disk.inputs
	switch {
	case o.Driver == commandDriver:
		return "the output of its command", s.isRendering
	case o.File != "" && !c.disk.none && unpacked(o.File) == o.File:
		_, err := os.Stat(o.File)
		return "the file " + s.key(o.File), errors.Is(err, fs.ErrNotExist)
	case o.Environment != "":
		_, isSet := c.objectVariable("secrets."+key, o.Environment)
		return variableSource + o.Environment, !isSet
	}
	return "", false
}

// variableSource begins the source of a secret whose content is a variable. The name follows.
const variableSource = "the variable "

// FillsSecretLocally reports whether a deployment has taken the content of a secret from a variable of its own machine.
func FillsSecretLocally(sources *api.ComposeSources, variable string) bool {
	return slices.Contains(slices.Collect(maps.Values(sources.DataFrom)), variableSource+variable)
}

// unreadFile begins the data of a config whose file the sandbox does not have. The path follows.
const unreadFile = "\x1bshoal:file:"

// configData returns the data of a config.
func (c converter) configData(key string, o types.FileObjectConfig) ([]byte, error) {
	if s := c.disk.inputs; s != nil && s.isRendering && o.File != "" {
		return []byte(unreadFile + s.key(o.File)), nil
	}
	return c.data("configs."+key, o)
}
