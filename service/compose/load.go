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

	"github.com/shoal-cluster/shoal/cluster/lib/bounded"
	"github.com/shoal-cluster/shoal/cluster/lib/secret/redact"
	"github.com/shoal-cluster/shoal/service/compose/encrypted"
)

// Input holds the files, variables and options that a stack is loaded from.
type Input struct {
	// Name is the stack's name. It may be empty if the caller needs only the content of the Compose files, or if
	// Discover is to derive it.
	Name string
	// Semantics selects whether the files mean what they mean to docker stack deploy, or to Docker Compose.
	Semantics Semantics
	// Files holds the paths of the Compose files. Later files override earlier ones. The path "-" reads from Stdin.
	// With ComposeSemantics, Files may be empty: see Discover.
	Files []string
	Stdin io.Reader
	// Artifacts holds the entries of Files that are OCI artifacts from a registry. An artifact cannot refer
	// to local files.
	Artifacts map[string]*Artifact
	// Dir is the base of relative paths, and Env holds the variables for interpolation.
	Dir string
	Env map[string]string
	// ProjectDir, if set, replaces the directory of the first Compose file as the project directory. Like Selection,
	// it needs ComposeSemantics.
	ProjectDir string
	Selection  Selection
	// Discovery is the result of calling Discover with this input, or nil. Name may have been changed since then.
	Discovery *Discovery
	// EnvFiles lists env files with additional variables for interpolation. Variables in Env override them.
	EnvFiles []string
	// Set lists the variables in Env that the Compose files are required to use. Withheld lists the user's
	// environment variables if they were deliberately not made available for interpolation.
	Set, Withheld []string
	Profiles      []string
	// Keys are used to decrypt secret files and env files. Without Keys, these files stay encrypted and cause
	// a warning.
	Keys *encrypted.Keys
	// Decrypted receives the values that are decrypted with Keys. Errors and warnings may quote such a value
	// once it is part of a Compose field, so the caller must redact its output. Decrypted may be nil.
	Decrypted *redact.Redactor
	// RunSecretCommand runs the commands from which secrets get their data, and Decrypted receives their output. It is
	// nil unless the user has agreed to that. It is never called if Alone, Remote or Artifacts is set.
	RunSecretCommand CommandRunner
	// Verbatim disables variable interpolation.
	Verbatim bool
	// Alone is set if the stack was submitted by a remote user, who must not have access to this machine's
	// files. The stack is then read only from Stdin, and fields that refer to a file are rejected. localFileFields
	// lists those fields.
	Alone bool
	// KeysFlag is the name of the command-line flag that provides Keys, for use in messages. "" means --decrypt.
	KeysFlag string
	// Remote is set if the Compose files are in a directory that neither the user nor the nodes have, such as
	// a manager's checkout of a git repository. Host paths on the nodes then cannot be relative to that
	// directory.
	Remote bool
	// Cluster returns what the cluster adds to the files of a stack, or nil. If Cluster is set, Stack.Sources records what
	// was read, and a missing env file is an error only in Load. Decrypted then also receives the cluster's values.
	Cluster func(stack string) *ClusterInputs

	// isRendering is set by Render, whose directory has no files of secrets and configs.
	isRendering bool
}

// Project is the result of reading, checking and merging Compose files.
type Project struct {
	// mains maps the key of each sidecar to the main service of its group. Stack sets it.
	mains     map[string]string
	semantics Semantics
	selection Selection
	lookedUp  int // the number of bytes that references in env files have expanded to

	discovery *Discovery
	model     *types.Project
	layers    []*types.Project
	// withoutOverride is the model without an override file that was found automatically, if that file may add ports.
	withoutOverride *types.Project
	checker         *checker
	disk            disk
	commands        *secretCommands
	env             map[string]string
	// objectVariables holds the additional variables of the secrets and configs of included files, by field path.
	objectVariables map[string]map[string]string
	Warnings        []string
	// refused is set if the Compose files contain unsupported fields. The project is then converted only to
	// find further errors.
	refused bool
	// verbatim is set if variables are not interpolated.
	verbatim bool
	remote   bool // true if host paths cannot be relative to the Compose files; see Input.Remote

	relative relativePaths
	// paths has the relative paths that services mount under ComposeSemantics, by name. Stack sets it.
	paths map[string]*projectPath
	// keptKinds has the paths that stay what they are in the cluster; see Stack.AttachFiles.
	keptKinds map[string]pathKind
}

// Load reads the Compose files. An unsupported field causes an error or a warning, as defined in the Fields table.
func Load(ctx context.Context, in Input) (*Project, error) {
	in, err := in.discovered()
	if err != nil {
		return nil, err
	}
	p := &Project{semantics: in.Semantics, selection: in.Selection, verbatim: in.Verbatim, remote: in.Remote}
	p.commands = newSecretCommands(in)
	missing, odd := map[string]bool{}, map[string]bool{}
	looked := 0
	vars := substitution{
		semantics: in.Semantics,
		lookup: func(name string) (string, bool) {
			value, ok := p.env[name]
			if looked += len(value); looked > maxLooked {
				return "", ok // The size limit is exceeded. Load returns an error for this after loading.
			}
			return value, ok
		},
		missing: func(name string) { missing[name] = true },
		odd:     func(text string) { odd[text] = true },
	}
	r, err := p.read(in, vars)
	if err := cmp.Or(p.disk.inputs.failure(), err); err != nil {
		return nil, err
	}
	if err := r.checkSet(); err != nil {
		return nil, err
	}
	if p.defaultPWD(r.dir) {
		delete(missing, "PWD")
	}
	sources, dir, env := r.sources, r.dir, p.env
	for _, pruned := range []bool{false, true} { // If loading fails, retry without the unsupported fields.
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
			p.withoutOverride = withoutOverride(ctx, details, in, vars)
			p.dropBases(sources)
			if err := p.applySelection(); err != nil {
				return nil, err
			}
			p.disableManualJobs()
			err = p.findRelativePaths(ctx, details, in, vars)
			break
		}
	}
	if looked > maxLooked {
		return nil, fmt.Errorf("the variables used in the Compose file expand to more than %d MiB in total", maxLooked>>20)
	}
	if err != nil {
		// The checker's errors come first, because users can act on them. The error from compose-go is then
		// omitted if it may be only a consequence of those errors. This is the case if it is about the same
		// line, about a field that neither compose-go nor the checker knows, or about something that is not
		// in the files, such as a service that compose-go generated.
		_, refused := p.checker.warningsAndErrors(func(string) bool { return false })
		pos, located := p.checker.locate(err)
		if refused != nil &&
			(pos.File == "" || p.checker.refuses(pos) || strings.Contains(err.Error(), "additional properties") || strings.Contains(err.Error(), "false schema")) {
			return nil, refused
		}
		if required, ok := errors.AsType[*template.MissingRequiredError](err); ok {
			located = &UnsetVariableError{Name: required.Variable, Err: located}
		}
		return nil, errors.Join(refused, located, r.withheld())
	}
	warnings, refused := p.checker.warningsAndErrors(func(service string) bool {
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
		p.warnMissing(missing, r)
		for _, text := range slices.Sorted(maps.Keys(odd)) {
			name := variableName().FindString(text[1:])
			p.Warnings = append(p.Warnings, fmt.Sprintf("%s: docker stack deploy treats the text after the variable name as the "+
				"variable's default value: write ${%s}%s", text, name, text[1+len(name):]))
		}
	}
	if name := r.projectName; name != "" && in.Name != "" && name != in.Name && in.Semantics == SwarmSemantics {
		p.Warnings = append(p.Warnings, fmt.Sprintf("%s: the top-level name is ignored: the stack is named %s", p.checker.at("name"), in.Name))
	}
	return p, nil
}

// note adds a warning unless the same warning was already added.
func (p *Project) note(text string) {
	if !slices.Contains(p.Warnings, text) {
		p.Warnings = append(p.Warnings, text)
	}
}

// stdinName is the name of standard input in messages.
const stdinName = "<stdin>"

// open reads the Compose files that the user specified. Relative paths in all files are resolved against the
// directory of the first file that does not come from an OCI artifact.
func open(in Input) (sources []*source, dir string, err error) {
	if len(in.Files) == 0 {
		return nil, "", errors.New("please specify a Compose file (with --compose-file)")
	}
	var total extent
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
			name = stdinName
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
		s, err := parseYAML(name, content)
		if err != nil {
			return nil, "", err
		}
		// The budget has the same limits, but applies only when all of these files are in memory.
		total = total.plus(s.size)
		if total.entries > maxStackNodes || total.bytes > maxExpanded {
			return nil, "", fmt.Errorf("%s: the stack has more than %d entries or %d MiB with this file: split the stack", name, maxStackNodes, maxExpanded>>20)
		}
		sources = append(sources, s)
	}
	return sources, cmp.Or(dir, in.Dir), nil
}

// layers loads each Compose file separately if the command line has several. This lets an environment
// variable in a later file override an earlier one, whether it comes from env_file or is set directly. Files
// with !reset or !override are meaningful only when merged, so layers returns nil if any file uses these
// tags.
func layers(ctx context.Context, details types.ConfigDetails, in Input, vars substitution) (list []*types.Project) {
	if len(details.ConfigFiles) < 2 || in.Semantics == ComposeSemantics {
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

// logSilencer disables the global logrus logger while Compose files are loaded, and supports concurrent loads.
// Otherwise compose-go would log that "version" is obsolete, and would log problems that this package already
// reports with file and line.
type logSilencer struct {
	mu      sync.Mutex
	loading int
	out     io.Writer // the logger's original output, saved while logging is disabled
}

var logger logSilencer

func (s *logSilencer) begin() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.loading++; s.loading == 1 {
		s.out = logrus.StandardLogger().Out
		logrus.SetOutput(io.Discard)
	}
}

func (s *logSilencer) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.loading--; s.loading == 0 {
		logrus.SetOutput(s.out)
	}
}

// load calls compose-go, which merges files, resolves extends and include, interpolates variables and parses
// the short syntax of fields. This package handles names, defaults and environment variables itself, in the
// same way as docker stack deploy.
func load(ctx context.Context, details types.ConfigDetails, in Input, vars substitution, more ...func(*loader.Options)) (model *types.Project, err error) {
	logger.begin()
	defer logger.end()
	// compose-go panics on unexpected value types that its own schema does not rule out.
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("cannot parse the Compose file: %v", r)
		}
	}()
	resolvesLabels := false
	model, err = loader.LoadWithContext(ctx, details, func(o *loader.Options) {
		o.SetProjectName("stack", true) // The project name is a placeholder, because this package sets the names of objects itself.
		o.SkipNormalization = true
		o.SkipConsistencyCheck = true
		o.SkipDefaultValues = true
		o.SkipResolveEnvironment = true
		o.SkipInterpolation = in.Verbatim
		if in.Alone {
			o.ResolvePaths, o.SkipResolveLabels = false, true
			// This resource loader takes precedence over the built-in loader of compose-go.
			o.ResourceLoaders = []loader.ResourceLoader{noFilesLoader{}}
		}
		o.Profiles = in.Profiles
		o.Interpolate.TypeCastMapping = withCommands(o.Interpolate.TypeCastMapping)
		o.Interpolate.LookupValue = interp.LookupValue(vars.lookup)
		o.Interpolate.Substitute = func(text string, mapping template.Mapping) (string, error) {
			vars := vars
			vars.lookup = mapping // An included Compose file may have its own variables.
			if in.Semantics == ComposeSemantics {
				vars.lookup = withProjectName(mapping, in.Name)
			}
			return vars.replace(text)
		}
		for _, set := range more {
			set(o)
		}
		resolvesLabels = !o.SkipResolveLabels
	})
	if err != nil || in.Semantics != ComposeSemantics || len(model.AllJobs()) == 0 {
		return model, err
	}
	if err := addJobs(model); err != nil || !resolvesLabels {
		return model, err
	}
	return model.WithServicesLabelsResolved(false) // The library reads only the label files of services.
}
