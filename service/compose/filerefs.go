package compose

import (
	"errors"
	"os"
	"sort"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/docker/docker/api/types/swarm"
)

// fileRef describes the file through which a secret or config is made available in a container.
type fileRef struct {
	name, target, uid, gid string
	mode                   os.FileMode
}

func (c converter) reference(key string, s types.ServiceConfig, f types.FileReferenceConfig, object types.FileObjectConfig) fileRef {
	r := fileRef{name: c.objectName(f.Source, object), target: f.Target, uid: f.UID, gid: f.GID, mode: 0o444}
	if r.target == "" {
		r.target = f.Source
	}
	if r.uid == "" {
		r.uid = "0"
	}
	if r.gid == "" {
		r.gid = "0"
	}
	if f.Mode != nil {
		r.mode = os.FileMode(*f.Mode)
	}
	if f.Mode == nil && f.UID == "" && f.GID == "" {
		return c.withFileMode(r, key, s, object.File)
	}
	return r
}

// undefined returns the error for an object, such as a secret or volume, that a service uses but the Compose
// file does not define.
func (c converter) undefined(path, kind, name string) error {
	return c.checker.errorAt(path, "undefined %s %q: add it to the top-level section %ss", kind, name, kind)
}

func (c converter) secretReferences(key string, s types.ServiceConfig) ([]*swarm.SecretReference, error) {
	path := "services." + key
	var list []*swarm.SecretReference
	var wrong error
	for _, f := range s.Secrets {
		object, ok := c.model.Secrets[f.Source]
		if !ok {
			wrong = errors.Join(wrong, c.undefined(path+".secrets", "secret", f.Source))
			continue
		}
		r := c.reference(key, s, types.FileReferenceConfig(f), types.FileObjectConfig(object))
		list = append(list, &swarm.SecretReference{
			SecretName: r.name,
			File:       &swarm.SecretReferenceFileTarget{Name: r.target, UID: r.uid, GID: r.gid, Mode: r.mode},
		})
	}
	sort.SliceStable(list, func(i, j int) bool { return list[i].SecretName < list[j].SecretName })
	return list, wrong
}

func (c converter) configReferences(key string, s types.ServiceConfig) ([]*swarm.ConfigReference, error) {
	path := "services." + key
	var list []*swarm.ConfigReference
	var wrong error
	for _, f := range s.Configs {
		object, ok := c.model.Configs[f.Source]
		if !ok {
			wrong = errors.Join(wrong, c.undefined(path+".configs", "config", f.Source))
			continue
		}
		r := c.reference(key, s, types.FileReferenceConfig(f), types.FileObjectConfig(object))
		list = append(list, &swarm.ConfigReference{
			ConfigName: r.name,
			File:       &swarm.ConfigReferenceFileTarget{Name: r.target, UID: r.uid, GID: r.gid, Mode: r.mode},
		})
	}
	if s.CredentialSpec != nil && s.CredentialSpec.Config != "" {
		object, ok := c.model.Configs[s.CredentialSpec.Config]
		if !ok {
			wrong = errors.Join(wrong, c.undefined(path+".credential_spec.config", "config", s.CredentialSpec.Config))
		}
		list = append(list, &swarm.ConfigReference{
			ConfigName: c.objectName(s.CredentialSpec.Config, types.FileObjectConfig(object)),
			Runtime:    &swarm.ConfigReferenceRuntimeTarget{},
		})
	}
	sort.SliceStable(list, func(i, j int) bool { return list[i].ConfigName < list[j].ConfigName })
	return list, wrong
}

// credentialSpec converts the credential_spec of a service. The result refers to the config by its name in
// the cluster. The name is replaced by the config's ID once the ID is known.
func (c converter) credentialSpec(path string, s *types.CredentialSpecConfig) (*swarm.CredentialSpec, error) {
	if s == nil {
		return nil, nil
	}
	given := 0
	for _, value := range []string{s.Config, s.File, s.Registry} {
		if value != "" {
			given++
		}
	}
	if given > 1 {
		return nil, c.checker.errorAt(path+".credential_spec", "cannot specify more than one of config, file and registry")
	}
	out := &swarm.CredentialSpec{File: s.File, Registry: s.Registry}
	if s.Config != "" {
		out.Config = c.objectName(s.Config, types.FileObjectConfig(c.model.Configs[s.Config]))
	}
	return out, nil
}
