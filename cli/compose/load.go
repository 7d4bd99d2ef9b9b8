// Package compose converts Compose files into specs for a cluster. Where docker stack deploy supports a file, the
// result is the same, so that either client can deploy a stack.
package compose

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	interp "github.com/compose-spec/compose-go/v2/interpolation"
	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/types"
	"github.com/sirupsen/logrus"
	"go.yaml.in/yaml/v4"

	"shoal/cli/compose/encrypted"
	"shoal/internal/bounded"
	"shoal/internal/secret/redact"
)

// Input is what a stack is loaded from.
type Input struct {
	// Name is the stack's name. It may be empty if only the files matter.
	Name string
	// Files are paths; later files override earlier ones. "-" is Stdin.
	Files []string
	Stdin io.Reader
	// Artifacts holds the entries of Files that are from a registry. They cannot name files of this machine.
	Artifacts map[string]*Artifact
	// Dir is the base of relative paths, and Env holds the variables for interpolation.
	Dir string
	Env map[string]string
	// EnvFiles are files with further variables; Env overrides them.
	EnvFiles []string
	// Set names variables of Env that the files must use, and Withheld those of the user's environment if Env leaves it out.
	Set, Withheld []string
	Profiles      []string
	// Keys decrypt the files of secrets and variables. Without Keys they stay encrypted, with a warning.
	Keys *encrypted.Keys
	// Decrypted gets the values that Keys decrypt. Errors and warnings may quote them once they are in a field, so the
	// caller must redact what it shows. It may be nil.
	Decrypted *redact.Redactor
	// Verbatim disables interpolation.
	Verbatim bool
	// Alone is set if the stack is of somebody who is not at this machine. Then Stdin is all there is: no file is read,
	// and fields that name one are refused. See ofMachine.
	Alone bool
	// KeysFlag is the flag that gives Keys, for messages; "" for --decrypt.
	KeysFlag string
	// Remote is set if the files are not where the user or the nodes have them, as in a manager's checkout of a repository.
	// Then a path on the nodes cannot start at their directory.
	Remote bool
}

// Project is the result of reading, checking and merging Compose files.
type Project struct {
	model    *types.Project
	layers   []*types.Project
	checker  *checker
	disk     disk
	env      map[string]string
	Warnings []string
	// refused is set if the files have unsupported fields. The project is then converted only to find further errors.
	refused bool
	// verbatim is set if variables are not interpolated.
	verbatim bool
	remote   bool // see Input.Remote
}

// Load reads the files. A field that is not honored causes an error or a warning, as Fields defines.
func Load(ctx context.Context, in Input) (*Project, error) {
	p := &Project{verbatim: in.Verbatim, remote: in.Remote}
	missing, odd := map[string]bool{}, map[string]bool{}
	looked := 0
	vars := substitution{
		lookup: func(name string) (string, bool) {
			value, ok := p.env[name]
			if looked += len(value); looked > maxLooked {
				return "", ok // an error follows
			}
			return value, ok
		},
		missing: func(name string) { missing[name] = true },
		odd:     func(text string) { odd[text] = true },
	}
	r, err := p.read(in, vars)
	if err != nil {
		return nil, err
	}
	if err := r.checkSet(); err != nil {
		return nil, err
	}
	sources, dir, env := r.sources, r.dir, p.env
	for _, pruned := range []bool{false, true} { // if loading fails, retry without the fields that are not honored
		details := types.ConfigDetails{WorkingDir: dir, Environment: maps.Clone(env)}
		for _, s := range sources {
			content, err := adapter{p.checker.table, r.text, pruned, in.Alone, map[*yaml.Node]bool{}}.adapt(s)
			if err != nil {
				return nil, err
			}
			details.ConfigFiles = append(details.ConfigFiles, types.ConfigFile{Filename: s.name, Content: content})
		}
		if p.model, err = load(ctx, details, in, vars); err == nil {
			p.layers = layers(ctx, details, in, vars)
			p.dropBases(sources)
			if in.Remote {
				err = p.unresolve(ctx, details, in, vars)
			}
			break
		}
	}
	if looked > maxLooked {
		return nil, fmt.Errorf("the values of all variables in the file have more than %d MiB", maxLooked>>20)
	}
	if err != nil {
		// The checker's errors come first, as users can act on them. The library's error may only follow from them if it is
		// about the same line, a field that neither knows, or none in the files, such as a service that it made up.
		_, refused := p.checker.judge(func(string) bool { return false })
		pos, located := p.checker.locate(err)
		if refused != nil && (pos.File == "" || p.checker.refuses(pos) || strings.Contains(err.Error(), "additional properties") || strings.Contains(err.Error(), "false schema")) {
			return nil, refused
		}
		return nil, errors.Join(refused, located, r.withheld())
	}
	warnings, refused := p.checker.judge(func(service string) bool {
		_, disabled := p.model.DisabledServices[service]
		return disabled
	})
	p.Warnings = append(p.Warnings, warnings...)
	if err := r.withheld(); err != nil {
		p.Warnings = append(p.Warnings, err.Error())
	}
	if refused != nil {
		p.refused = true
		_, more := p.Stack(cmp.Or(in.Name, "stack"))
		return nil, errors.Join(refused, more)
	}
	if !in.Verbatim {
		p.warnMissing(missing, dir)
		for _, text := range slices.Sorted(maps.Keys(odd)) {
			name := variableName.FindString(text[1:])
			p.Warnings = append(p.Warnings, fmt.Sprintf("%s: docker stack deploy takes what follows the variable for its default value: write ${%s}%s", text, name, text[1+len(name):]))
		}
	}
	if name := r.projectName; name != "" && in.Name != "" && name != in.Name {
		p.Warnings = append(p.Warnings, fmt.Sprintf("%s: name is ignored: the stack is called %s", p.checker.at("name"), in.Name))
	}
	return p, nil
}

// note adds a warning, once.
func (p *Project) note(text string) {
	if !slices.Contains(p.Warnings, text) {
		p.Warnings = append(p.Warnings, text)
	}
}

// open reads the files that the user named. Relative paths in all of them start at the directory of the first one that
// is not from an artifact.
func open(in Input) (sources []*source, dir string, err error) {
	if len(in.Files) == 0 {
		return nil, "", errors.New("please specify a Compose file (with --compose-file)")
	}
	for _, file := range in.Files {
		if a := in.Artifacts[file]; a != nil {
			packed, err := a.sources()
			if err != nil {
				return nil, "", err
			}
			sources = append(sources, packed...)
			continue
		}
		var content []byte
		name, folder := file, in.Dir
		switch {
		case file == "-":
			name = "<stdin>"
			content, err = bounded.Read(name, in.Stdin, maxFile)
		default:
			path := file
			if !filepath.IsAbs(path) {
				path = filepath.Join(in.Dir, path)
			}
			folder = filepath.Dir(path)
			content, err = in.disk().read(path)
		}
		if err != nil {
			return nil, "", err
		}
		dir = cmp.Or(dir, folder)
		s, err := parse(name, content)
		if err != nil {
			return nil, "", err
		}
		sources = append(sources, s)
	}
	return sources, cmp.Or(dir, in.Dir), nil
}

// layers loads each file of the command line separately, if there are several: a variable in a later file wins, whether
// from env_file or set directly. Files with !reset or !override only make sense merged, and have no layers.
func layers(ctx context.Context, details types.ConfigDetails, in Input, vars substitution) (list []*types.Project) {
	if len(details.ConfigFiles) < 2 {
		return nil
	}
	for _, file := range details.ConfigFiles {
		if bytes.Contains(file.Content, []byte("!reset")) || bytes.Contains(file.Content, []byte("!override")) {
			return nil
		}
		single := details
		single.ConfigFiles = []types.ConfigFile{file}
		layer, err := load(ctx, single, in, vars)
		if err != nil {
			return nil
		}
		list = append(list, layer)
	}
	return list
}

// silence turns the process's logger off while files are loaded, several at a time if need be. The library writes to
// it that "version" is obsolete, and problems that this package reports with file and line.
type silence struct {
	mu      sync.Mutex
	loading int
	out     io.Writer // of the logger, while it is off
}

var logger silence

func (s *silence) begin() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.loading++; s.loading == 1 {
		s.out = logrus.StandardLogger().Out
		logrus.SetOutput(io.Discard)
	}
}

func (s *silence) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.loading--; s.loading == 0 {
		logrus.SetOutput(s.out)
	}
}

// load calls compose-go, which merges, extends, includes, interpolates and parses the short forms of fields. Names,
// defaults and environments are handled by this package, as docker stack deploy does it.
func load(ctx context.Context, details types.ConfigDetails, in Input, vars substitution, more ...func(*loader.Options)) (model *types.Project, err error) {
	logger.begin()
	defer logger.end()
	// It panics on types that its own schema does not guarantee.
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("the file cannot be understood: %v", r)
		}
	}()
	return loader.LoadWithContext(ctx, details, func(o *loader.Options) {
		o.SetProjectName("stack", true) // a placeholder: this package sets the names
		o.SkipNormalization = true
		o.SkipConsistencyCheck = true
		o.SkipDefaultValues = true
		o.SkipResolveEnvironment = true
		o.SkipInterpolation = in.Verbatim
		if in.Alone {
			o.ResolvePaths, o.SkipResolveLabels = false, true
			o.ResourceLoaders = []loader.ResourceLoader{nowhere{}} // comes before the library's own
		}
		o.Profiles = in.Profiles
		o.Interpolate.TypeCastMapping = withCommands(o.Interpolate.TypeCastMapping)
		o.Interpolate.LookupValue = interp.LookupValue(vars.lookup)
		o.Interpolate.Substitute = func(text string, mapping template.Mapping) (string, error) {
			vars := vars
			vars.lookup = mapping // an included file may have its own variables
			return vars.replace(text)
		}
		for _, set := range more {
			set(o)
		}
	})
}

// warnMissing warns about variables that are not set, with a hint if .env has them.
func (p *Project) warnMissing(missing map[string]bool, dir string) {
	dotenv, _ := disk{none: p.disk.none}.readEnvFile(filepath.Join(dir, ".env"))
	for _, name := range slices.Sorted(maps.Keys(missing)) {
		text := fmt.Sprintf("the variable %s is not set: it is replaced by nothing", name)
		if _, ok := dotenv[name]; ok {
			text += "; .env sets it, which is only read with --env-file .env"
		}
		p.Warnings = append(p.Warnings, text)
	}
}
