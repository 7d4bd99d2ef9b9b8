package serviceapi

import (
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/rules/masking"
)

// maxData holds Swarm's size limits, in bytes, for the data of a secret and of a config.
var maxData = map[api.Kind]int{api.KindSecret: 500 << 10, api.KindConfig: 1000 << 10}

// templateDriver is the only supported template driver.
const templateDriver = "golang"

// SecretDriver returns an error if a secret spec names a secret driver, because secret drivers are not supported.
func SecretDriver(s swarm.SecretSpec) error {
	if s.Driver != nil {
		return control.Unsupported("secret driver %q is", s.Driver.Name)
	}
	return nil
}

// SecretSpec converts a secret spec to a config spec, because secrets and configs are stored in the same form.
func SecretSpec(s swarm.SecretSpec) swarm.ConfigSpec {
	return swarm.ConfigSpec{Annotations: s.Annotations, Data: s.Data, Templating: s.Templating}
}

// NewFile returns the first version of a secret or config, without its data.
func NewFile(kind api.Kind, spec swarm.ConfigSpec) *api.File {
	f := &api.File{Meta: api.Meta{ID: api.NewID()}, Of: kind, Spec: spec, Number: 1}
	f.Spec.Data = nil
	if f.Spec.Labels == nil {
		f.Spec.Labels = map[string]string{}
	}
	return f
}

// ValidateFile returns an error if the spec of a secret or config is invalid.
func ValidateFile(kind api.Kind, spec *swarm.ConfigSpec) error {
	most := maxData[kind]
	if kind == api.KindSecret && spec.Labels[api.ProjectPathLabel] != "" {
		most = api.MaxProjectPart
	}
	switch {
	case spec.Name == "":
		return control.Invalid("name must be provided: the %s has none", kind)
	case len(spec.Name) > control.MaxFileName || !control.FileName.MatchString(spec.Name):
		return control.Invalid(
			"invalid name, only %d [a-zA-Z0-9-_.] characters allowed, and the start and end character must be [a-zA-Z0-9]: %s %q",
			control.MaxFileName,
			kind,
			spec.Name,
		)
	case len(spec.Data) == 0 || len(spec.Data) >= most:
		return control.Invalid("%s data must be larger than 0 and less than %d bytes: %s has %d", kind, most, spec.Name, len(spec.Data))
	case masking.IsMask(spec.Data):
		return control.Invalid("%s %s was not stored: %s", kind, spec.Name, masking.Refusal)
	}
	if err := ValidateFileLabels(spec.Labels); err != nil {
		return err
	}
	if t := spec.Templating; t != nil && t.Name != "" {
		if t.Name != templateDriver {
			return control.Unsupported("template driver %q is", t.Name)
		}
		if err := api.CheckTemplate(spec.Data); err != nil {
			return control.Invalid("%s %s: %v", kind, spec.Name, err)
		}
	}
	return nil
}

// ValidateFileLabels returns an error if the labels of a secret or config are invalid.
func ValidateFileLabels(labels map[string]string) error {
	for label := range labels {
		if strings.HasPrefix(label, api.SettingPrefix) {
			return control.Invalid("label %q: this version of shoal has no such setting", label)
		}
	}
	return nil
}
