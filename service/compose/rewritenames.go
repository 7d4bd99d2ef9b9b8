package compose

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
)

// maxName is the length up to which the cluster accepts the names of services, networks, secrets and configs.
const maxName = 63

var notInName = lazyregexp.New(`[^a-zA-Z0-9_-]`)

// validName returns a name of at most limit characters that the cluster accepts. A name that must change ends with a
// hash of the original, so that two names stay different.
func validName(name string, limit int) string {
	valid := strings.TrimRight(notInName().ReplaceAllString(name, "-"), "-_")
	if valid == name && len(name) <= limit {
		return name
	}
	suffix := "-" + shortHash(name)
	return valid[:max(0, min(len(valid), limit-len(suffix)))] + suffix
}

func shortHash(text string) string {
	sum := sha256.Sum256([]byte(text))
	return fmt.Sprintf("%x", sum[:3])
}

// renameServices changes the names that Docker Compose accepts and the cluster does not, such as those with a dot.
// Other services still find such a service by the name in the Compose file, which is an alias.
func (c converter) renameServices(out *Stack) {
	if c.semantics != ComposeSemantics {
		return
	}
	rename := func(key string) string { return validName(key, maxName-len(scope(c.stack, ""))) }
	for i, name := range out.Unselected {
		out.Unselected[i] = scope(c.stack, rename(strings.TrimPrefix(name, scope(c.stack, ""))))
	}
	renameOne := func(s *Service) {
		for j := range s.After {
			s.After[j].Key = rename(s.After[j].Key)
		}
		key := rename(s.Key)
		if key == s.Key {
			return
		}
		if s.Build != nil {
			s.Build.WrittenName = s.Key
		}
		name := scope(c.stack, key)
		for _, kind := range []string{"service ", "build "} {
			out.places[kind+name] = out.places[kind+s.Spec.Name]
		}
		s.Key, s.Spec.Name = key, name
	}
	for _, services := range [][]Service{out.Services, out.Inactive} {
		for i := range services {
			renameOne(&services[i])
		}
	}
}

// rewriteFiles leaves out the secrets and configs that no service uses, as Docker Compose does not read them, and gives
// the others names that the cluster accepts.
func (r *rewriter) rewriteFiles() {
	secrets, configs := map[string]bool{}, map[string]bool{}
	labels := map[string]bool{} // A route can name the secret with its certificate in the value of a label.
	for _, s := range r.model.Services {
		for _, use := range slices.Concat(s.Secrets, copied(s.Build).Secrets) {
			secrets[use.Source] = true
		}
		for _, use := range s.Configs {
			configs[use.Source] = true
		}
		configs[copied(s.CredentialSpec).Config] = true
		for _, value := range slices.AppendSeq(slices.Collect(maps.Values(s.Labels)), maps.Values(copied(s.Deploy).Labels)) {
			labels[value] = true
		}
	}
	r.out.Secrets, r.out.Configs = types.Secrets{}, types.Configs{}
	for key, o := range r.model.Secrets {
		object := types.FileObjectConfig(o)
		if secrets[key] || labels["secret:"+r.objectName(key, object)] {
			r.out.Secrets[key] = types.SecretConfig(r.withValidName(key, object))
		}
	}
	for key, o := range r.model.Configs {
		if configs[key] {
			r.out.Configs[key] = types.ConfigObjConfig(r.withValidName(key, types.FileObjectConfig(o)))
		}
	}
}

func (r *rewriter) withValidName(key string, o types.FileObjectConfig) types.FileObjectConfig {
	name := r.objectName(key, o)
	plain := strings.ReplaceAll(name, ".", "-") // The names of secrets and configs may contain dots.
	if !bool(o.External) && validName(plain, maxName) != plain {
		o.Name = validName(name, maxName)
	}
	return o
}

// fillEmptyFiles gives empty secrets and configs a line break as their content, because the cluster stores no empty ones.
func (c converter) fillEmptyFiles(out *Stack) {
	fill := func(kind, name string, data *[]byte) {
		if len(*data) == 0 {
			*data = []byte("\n")
			c.note(out.ErrorAt(kind, name, "%s %s is empty, and the cluster stores no empty %[1]s: its file contains one line break", kind, name).Error())
		}
	}
	for i := range out.Secrets {
		if o := &out.Secrets[i]; o.Driver == nil {
			fill("secret", o.Name, &o.Data)
		}
	}
	for i := range out.Configs {
		fill("config", out.Configs[i].Name, &out.Configs[i].Data)
	}
}
