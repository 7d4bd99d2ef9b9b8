package compose

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"
)

// Pack turns stack files into an artifact. Variables stay variables: the values in the input only serve to check that
// the result can be deployed. Files of variables, and values that look like credentials, need withEnv.
func Pack(ctx context.Context, in Input, withEnv bool) (*Packed, error) {
	sources, dir, err := open(in)
	if err != nil {
		return nil, err
	}
	p := packer{disk: in.disk(), withEnv: withEnv, names: map[string]string{}}
	var files []Layer
	for _, s := range sources {
		data, err := p.file(s, dir)
		if err != nil {
			return nil, err
		}
		files = append(files, Layer{StackFile, strings.Replace(filepath.Base(s.name), "<stdin>", "compose.yaml", 1), data})
	}
	if err := errors.Join(p.refused...); err != nil {
		return nil, err
	}
	out := &Packed{Artifact: Artifact{Name: "artifact", Layers: append(files, p.layers...)}}
	return out, out.check(ctx, in)
}

// packer rewrites stack files so that they need no other files than the layers of their artifact.
type packer struct {
	disk    disk
	withEnv bool
	layers  []Layer
	names   map[string]string // of layers, by what they were made of
	refused []error
}

func (p *packer) refuse(s *source, n *yaml.Node, field, text string, args ...any) {
	p.refused = append(p.refused, fmt.Errorf("%s: %s: %s", Pos{s.name, n.Line}, field, fmt.Sprintf(text, args...)))
}

// file returns a stack file as it is published: as it was written, unless it names other files.
func (p *packer) file(s *source, dir string) ([]byte, error) {
	docs, err := s.flattened()
	if err != nil || len(docs) == 0 {
		return s.content, err
	}
	before, err := encode(docs...)
	if err != nil {
		return nil, err
	}
	for _, doc := range docs {
		if n := child(doc, "include"); filled(n) {
			p.refuse(s, n, "include", "cannot be published: name the files with -c instead")
		}
		for name, secret := range keyed(child(doc, "secrets")) {
			if n := child(secret, "file"); filled(n) {
				p.refuse(s, n, "secrets."+name+".file", "secrets are never published: name a variable with environment, or declare it with external: true")
			}
		}
		for name, config := range keyed(child(doc, "configs")) {
			p.config(s, "configs."+name, config, dir)
		}
		for name, service := range keyed(child(doc, "services")) {
			p.service(s, "services."+name, service, dir, "")
		}
	}
	after, err := encode(docs...)
	if bytes.Equal(before, after) {
		after = s.content
	}
	if hasPrivateKey(after) && len(p.refused) == 0 && !p.withEnv {
		p.refused = append(p.refused, fmt.Errorf("%s has a private key: make it a secret, or publish it with --with-env", s.name))
	}
	return after, err
}

// read reads the file that a field names.
func (p *packer) read(n *yaml.Node, dir string) (path string, data []byte, err error) {
	if strings.Contains(n.Value, "$") || strings.HasPrefix(n.Value, "~") {
		return "", nil, fmt.Errorf("%q depends on who deploys the stack: write the path of the file to publish", n.Value)
	}
	path = absolute(dir, n.Value)
	data, err = p.disk.read(path)
	return path, data, err
}

// config replaces the file of a config by its content.
func (p *packer) config(s *source, field string, config *yaml.Node, dir string) {
	n := child(config, "file")
	if !filled(n) {
		return
	}
	switch _, data, err := p.read(n, dir); {
	case err != nil:
		p.refuse(s, n, field+".file", "%v", err)
	case len(data) == 0 || !utf8.Valid(data) || bytes.IndexByte(data, 0) >= 0:
		p.refuse(s, n, field+".file", "%s is empty or no text in UTF-8, which an artifact cannot hold: put it into the image, or declare it with external: true", n.Value)
	case hasPrivateKey(data) && !p.withEnv:
		p.refuse(s, n, field+".file", "%s has a private key: make it a secret, or publish it with --with-env", n.Value)
	default:
		setField(config, "file", nil)
		content := textNode(strings.ReplaceAll(string(data), "$", "$$"), n.Line)
		content.Style = yaml.DoubleQuotedStyle
		setField(config, "content", content)
	}
}

// service packs the files that a service names. from is the path of its file if that is an extended one.
func (p *packer) service(s *source, field string, service *yaml.Node, dir, from string) {
	if n := child(service, "label_file"); filled(n) {
		p.refuse(s, n, field+".label_file", "cannot be published: write its labels below labels")
	}
	p.credentials(s, field+".environment", child(service, "environment"))
	p.credentials(s, field+".build.args", child(child(service, "build"), "args"))
	// Compose interprets these files unless they are raw, and docker stack deploy does not.
	for _, entry := range longEnvFiles(service, "raw") {
		n := cmp.Or(child(entry, "path"), entry)
		path, data, err := p.read(n, dir)
		required := child(entry, "required")
		switch {
		case errors.Is(err, fs.ErrNotExist) && required != nil && required.Value == "false":
		case err != nil:
			p.refuse(s, n, field+".env_file", "%v", err)
		case !p.withEnv:
			p.refuse(s, n, field+".env_file", "%s may hold credentials: publish it with --with-env, or use variables below environment", n.Value)
		default:
			if text, err := Text(path, data); err == nil {
				data = text
			}
			setField(entry, "path", textNode(p.layer(EnvFile, path, func() []byte { return data }), n.Line))
		}
	}
	if extends := child(service, "extends"); extends != nil {
		if err := p.extends(s, service, extends, dir, from); err != nil {
			p.refuse(s, extends, field+".extends", "%v", err)
		}
	}
}

// credentials refuses the variables of a field that seem to hold some.
func (p *packer) credentials(s *source, field string, variables *yaml.Node) {
	for _, line := range assignments(variables) {
		if name, value, _ := strings.Cut(line, "="); !p.withEnv && looksSecret(name, value) {
			p.refuse(s, variables, field+"."+name, "looks like a credential: write ${%s:?}, or publish it with --with-env", name)
		}
	}
}

// extends packs the service that another extends as a file of its own, so that the rest of its file stays private.
func (p *packer) extends(s *source, service, extends *yaml.Node, dir, from string) error {
	other := cmp.Or(child(extends, "service"), extends)
	if file := child(extends, "file"); filled(file) {
		path, data, err := p.read(file, dir)
		if err != nil {
			return err
		}
		if s, err = parse(shown(dir, path), data); err != nil {
			return err
		}
		from = path
	}
	if from == "" {
		return nil
	}
	i := slices.IndexFunc(s.docs, func(doc *yaml.Node) bool { return child(child(doc, "services"), other.Value) != nil })
	if i < 0 {
		return fmt.Errorf("%s has no service %s", s.name, other.Value)
	}
	base, err := flatten(child(child(s.docs[i], "services"), other.Value))
	if err != nil {
		return err
	}
	name := p.layer(ExtendedFile, from+"#"+other.Value, func() (data []byte) {
		p.service(s, "services."+other.Value, base, filepath.Dir(from), from)
		data, err = encode(mappingNode("services", mappingNode(other.Value, base)))
		return data
	})
	packed := mappingNode("file", textNode(name, extends.Line))
	setField(packed, "service", other)
	setField(service, "extends", packed)
	return err
}

// layer adds a layer unless there is one of this origin, and returns its name, which says nothing about this machine.
func (p *packer) layer(kind LayerKind, origin string, data func() []byte) string {
	if p.names[origin] == "" {
		name := fmt.Sprintf("extended-%d.yaml", len(p.names)+1)
		if kind == EnvFile {
			name = fmt.Sprintf("variables-%d.env", len(p.names)+1)
		}
		p.names[origin] = name
		layer := Layer{kind, name, data()} // may add other layers
		p.layers = append(p.layers, layer)
	}
	return p.names[origin]
}

func hasPrivateKey(data []byte) bool {
	return bytes.Contains(data, []byte("PRIVATE KEY-----")) || bytes.Contains(data, []byte("AGE-SECRET-KEY-1"))
}

// looksSecret reports whether a variable seems to be set to a credential, or to an address with a password.
func looksSecret(name, value string) bool {
	variable := false
	variablesIn(value, func(Declared) { variable = true })
	if variable || value == "" || value[0] == '/' || slices.Contains([]string{"true", "false", "yes", "no", "0", "1"}, value) {
		return false
	}
	if _, rest, ok := strings.Cut(value, "://"); ok {
		authority, _, _ := strings.Cut(rest, "/")
		user, _, found := strings.Cut(authority, "@")
		return found && strings.Contains(user, ":")
	}
	name = "_" + strings.ToUpper(name)
	return slices.ContainsFunc([]string{"PASSWORD", "PASSWD", "_PASS", "PASSPHRASE", "SECRET", "TOKEN", "_KEY", "APIKEY", "KEY_BASE"}, func(end string) bool {
		return strings.HasSuffix(name, end)
	})
}
