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

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/userfile"
)

// Pack turns Compose files into an OCI artifact. Variables are not interpolated: the values in the input are
// used only to check that the result can be deployed. Env files and values that look like credentials are
// allowed only if withEnv is set.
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

// packer rewrites Compose files so that they refer only to files that are layers of their OCI artifact.
type packer struct {
	disk    disk
	withEnv bool
	layers  []Layer
	names   map[string]string // maps the origin of each layer, such as a file path, to the layer's name
	refused []error
}

func (p *packer) refuse(s *source, n *yaml.Node, field, text string, args ...any) {
	p.refused = append(p.refused, fmt.Errorf("%s: %s: %s", Pos{s.name, n.Line}, field, fmt.Sprintf(text, args...)))
}

// file returns the content to publish for a Compose file. The content is unchanged unless the file refers to
// other files.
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
		if n := child(doc, "include"); hasYAMLValue(n) {
			p.refuse(s, n, "include", "a Compose file that uses include cannot be published: pass the included files with -c instead")
		}
		for name, secret := range mappingEntries(child(doc, "secrets")) {
			if n := child(secret, "file"); hasYAMLValue(n) {
				p.refuse(s, n, "secrets."+name+".file", "secrets are never published: read the secret from a variable with the "+
					"environment field, or declare it with external: true")
			}
		}
		for name, config := range mappingEntries(child(doc, "configs")) {
			p.config(s, "configs."+name, config, dir)
		}
		for name, service := range mappingEntries(child(doc, "services")) {
			p.service(s, "services."+name, service, dir, "")
		}
	}
	after, err := encode(docs...)
	if bytes.Equal(before, after) {
		after = s.content
	}
	if hasPrivateKey(after) && len(p.refused) == 0 && !p.withEnv {
		p.refused = append(p.refused, fmt.Errorf("%s contains a private key: move the key to a secret, or use --with-env to publish it anyway", s.name))
	}
	return after, err
}

// read reads the file whose path is the value of a Compose field.
func (p *packer) read(n *yaml.Node, dir string) (path string, data []byte, err error) {
	if strings.Contains(n.Value, "$") || strings.HasPrefix(n.Value, "~") {
		return "", nil, fmt.Errorf("the path %q depends on the variables or home directory of the user who deploys the stack: "+
			"write the literal path of the file to publish", n.Value)
	}
	path = absolute(dir, n.Value)
	data, err = p.disk.read(path)
	return path, data, err
}

// config replaces the file field of a config with a content field that holds the file's content.
func (p *packer) config(s *source, field string, config *yaml.Node, dir string) {
	n := child(config, "file")
	if !hasYAMLValue(n) {
		return
	}
	switch _, data, err := p.read(n, dir); {
	case err != nil:
		p.refuse(s, n, field+".file", "%v", err)
	case len(data) == 0 || !utf8.Valid(data) || bytes.IndexByte(data, 0) >= 0:
		p.refuse(s, n, field+".file", "%s is empty or is not UTF-8 text, so an OCI artifact cannot contain it as a config: "+
			"put the file into the image, or declare the config with external: true", n.Value)
	case hasPrivateKey(data) && !p.withEnv:
		p.refuse(s, n, field+".file", "%s contains a private key: move the key to a secret, or use --with-env to publish it anyway", n.Value)
	default:
		setField(config, "file", nil)
		content := textNode(strings.ReplaceAll(string(data), "$", "$$"), n.Line)
		content.Style = yaml.DoubleQuotedStyle
		setField(config, "content", content)
	}
}

// service adds the files that a service refers to as layers of the artifact. If the service is defined in a
// file referenced through extends, from is the path of that file.
func (p *packer) service(s *source, field string, service *yaml.Node, dir, from string) {
	if n := child(service, "label_file"); hasYAMLValue(n) {
		p.refuse(s, n, field+".label_file", "a label file cannot be published: put the labels in the labels field")
	}
	p.credentials(s, field+".environment", child(service, "environment"))
	for _, stage := range api.LifecycleStages() {
		for i, hook := range listEntries(child(service, string(stage))) {
			p.credentials(s, fmt.Sprintf("%s.%s[%d].environment", field, stage, i), child(hook, "environment"))
		}
	}
	p.credentials(s, field+".build.args", child(child(service, "build"), "args"))
	// Docker Compose interprets quotes and variables in env files unless their format is raw, but docker
	// stack deploy does not. Mark short-syntax entries as raw to keep their meaning.
	for _, entry := range longEnvFiles(service, "raw") {
		n := cmp.Or(child(entry, "path"), entry)
		path, data, err := p.read(n, dir)
		required := child(entry, "required")
		switch {
		case errors.Is(err, fs.ErrNotExist) && required != nil && required.Value == "false":
		case err != nil:
			p.refuse(s, n, field+".env_file", "%v", err)
		case !p.withEnv:
			p.refuse(s, n, field+".env_file", "%s may contain credentials: use --with-env to publish it anyway, or use variables "+
				"in the environment field", n.Value)
		default:
			if text, err := userfile.Text(path, data); err == nil {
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

// credentials rejects each variable of a field whose value looks like a credential, unless withEnv is set.
func (p *packer) credentials(s *source, field string, variables *yaml.Node) {
	for _, line := range assignments(variables) {
		if name, value, _ := strings.Cut(line, "="); !p.withEnv && looksSecret(name, value) {
			p.refuse(s, variables, field+"."+name, "the value looks like a credential: replace it with ${%s:?}, or use "+
				"--with-env to publish it anyway", name)
		}
	}
}

// extends packs an extended service as a separate file, so that the rest of the file that defines the service
// is not published.
func (p *packer) extends(s *source, service, extends *yaml.Node, dir, from string) error {
	other := cmp.Or(child(extends, "service"), extends)
	if file := child(extends, "file"); hasYAMLValue(file) {
		path, data, err := p.read(file, dir)
		if err != nil {
			return err
		}
		if s, err = parseYAML(displayPath(dir, path), data); err != nil {
			return err
		}
		from = path
	}
	if from == "" {
		return nil
	}
	i := slices.IndexFunc(s.docs, func(doc *yaml.Node) bool { return child(child(doc, "services"), other.Value) != nil })
	if i < 0 {
		return fmt.Errorf("file %s does not define service %s", s.name, other.Value)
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

// layer adds a layer to the artifact unless a layer with the same origin exists. It returns the layer's name,
// which is generated so that it does not reveal local paths.
func (p *packer) layer(kind LayerKind, origin string, data func() []byte) string {
	if p.names[origin] == "" {
		name := fmt.Sprintf("extended-%d.yaml", len(p.names)+1)
		if kind == EnvFile {
			name = fmt.Sprintf("variables-%d.env", len(p.names)+1)
		}
		p.names[origin] = name
		layer := Layer{kind, name, data()} // Calling the data function may add other layers to the artifact.
		p.layers = append(p.layers, layer)
	}
	return p.names[origin]
}

func hasPrivateKey(data []byte) bool {
	markers := []string{"PRIVATE KEY-----", "AGE-SECRET-KEY-1", "AGE-SECRET-KEY-PQ-1"}
	return slices.ContainsFunc(markers, func(marker string) bool { return bytes.Contains(data, []byte(marker)) })
}

// looksSecret reports whether a variable's value looks like a credential or like a URL that contains a password.
func looksSecret(name, value string) bool {
	if strings.HasPrefix(value, api.SecretScheme) {
		return false
	}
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
