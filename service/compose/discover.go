package compose

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/loader"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
)

// These are the variables that configure Docker Compose itself. They come from the environment or from env files.
const (
	fileVariable           = "COMPOSE_FILE"
	pathSeparatorVariable  = "COMPOSE_PATH_SEPARATOR"
	projectNameVariable    = "COMPOSE_PROJECT_NAME"
	profilesVariable       = "COMPOSE_PROFILES"
	envFilesVariable       = "COMPOSE_ENV_FILES"
	disableEnvFileVariable = "COMPOSE_DISABLE_ENV_FILE"
)

// These are the names of the files that Docker Compose looks for, in its order of preference.
var (
	defaultFileNames  = []string{"compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"}
	overrideFileNames = []string{"compose.override.yml", "compose.override.yaml", "docker-compose.override.yml", "docker-compose.override.yaml"}
)

// ErrNoComposeFile is the error of Discover if no Compose file is named, and none has a default name.
var ErrNoComposeFile = errors.New("no Compose file found")

// Discovery holds the Compose files, variables and name of a project. The files are read, but not checked yet.
type Discovery struct {
	// Name is the project's name. With SwarmSemantics, it is Input.Name.
	Name string
	// NamedByFolder is true if Name is derived from the name of Dir, because the user has not chosen a name.
	NamedByFolder bool
	// NamedByFile is true if Name comes from a local Compose file or env file, which a copy of the folder has, too.
	NamedByFile bool
	// Dir is the project directory, which is the base of relative paths.
	Dir string
	// Files holds the paths of the Compose files, as messages show them.
	Files []string

	in       Input
	disk     disk
	env      map[string]string
	sources  []*source
	warnings []string
	// override is the override file among Files, if the user has not named it.
	override string
}

// Discover finds and reads the Compose files and the variables of a project. With ComposeSemantics, it completes the
// input as docker compose does: it reads .env and the COMPOSE_* variables, looks for files with default names, and
// derives the project's name.
//
// Load calls Discover automatically. A caller that needs the name first passes the result in Input.Discovery, so that
// no file is read twice: a file may be a pipe.
func Discover(in Input) (*Discovery, error) {
	d := &Discovery{Name: in.Name, in: in, disk: in.disk()}
	d.disk.warn = d.warn
	if in.Semantics == ComposeSemantics {
		return d, d.asCompose()
	}
	var err error
	if d.sources, d.Dir, err = open(in); err != nil {
		return d, err
	}
	d.Files = in.Files
	d.env, err = environment(in, d.disk)
	return d, err
}

// discovered returns the input, completed with the result of Discover.
func (in Input) discovered() (_ Input, err error) {
	if in.Discovery == nil {
		if in.Discovery, err = Discover(in); err != nil {
			return in, err
		}
	}
	d := in.Discovery
	in.Name = cmp.Or(in.Name, d.Name)
	in.EnvFiles = d.in.EnvFiles
	in.Profiles = d.profiles()
	return in, nil
}

// withProjectName makes a lookup function return the project's name. In included files, the compose-go library would
// supply its placeholder.
func withProjectName(lookup lookupFunc, project string) lookupFunc {
	return func(name string) (string, bool) {
		if name == projectNameVariable {
			return project, true
		}
		return lookup(name)
	}
}

func (d *Discovery) warn(text string) {
	if !slices.Contains(d.warnings, text) {
		d.warnings = append(d.warnings, text)
	}
}

// Switch returns the value of a variable that is true or false, such as COMPOSE_REMOVE_ORPHANS. It is false if unset.
func (d *Discovery) Switch(name string) (bool, error) {
	if d.env[name] == "" {
		return false, nil
	}
	on, err := parse.Bool(d.env[name])
	if err != nil {
		return false, fmt.Errorf("%s=%s: %w", name, d.env[name], err)
	}
	return on, nil
}

// profiles returns the enabled profiles. Docker Compose ignores COMPOSE_PROFILES if a flag names profiles.
func (d *Discovery) profiles() []string {
	if d.in.Semantics == ComposeSemantics && len(d.in.Profiles) > 0 {
		return d.in.Profiles
	}
	return slices.Concat(d.in.Profiles, splitList(d.env[profilesVariable], ","))
}

func splitList(text, separator string) (list []string) {
	for item := range strings.SplitSeq(text, separator) {
		if item = strings.TrimSpace(item); item != "" {
			list = append(list, item)
		}
	}
	return list
}

// maxListedFiles limits the number of files that a variable names. These files are read before the size budget applies,
// and one line of a git commit's .env file could name a million of them.
const maxListedFiles = 100

// listedFiles returns the paths in a variable.
func (d *Discovery) listedFiles(variable, separator string) ([]string, error) {
	files := splitList(d.env[variable], separator)
	if len(files) > maxListedFiles {
		return nil, fmt.Errorf("%s names %d files, and the limit is %d: merge some of them", variable, len(files), maxListedFiles)
	}
	return files, nil
}

// asCompose takes the steps of docker compose in the same order. The .env file of the working directory comes first,
// because it can name the Compose files. The .env file next to these files only adds variables.
func (d *Discovery) asCompose() (err error) {
	in := d.in
	d.env = map[string]string{}
	maps.Copy(d.env, in.Env)
	start := in.Dir
	switch {
	case in.ProjectDir != "":
		start = absolute(in.Dir, in.ProjectDir)
		if info, err := os.Stat(start); err != nil || !info.IsDir() {
			return fmt.Errorf("the project directory %s does not exist", in.ProjectDir)
		}
	case len(in.Files) > 0 && in.Files[0] != "-" && in.Artifacts[in.Files[0]] == nil:
		start = filepath.Dir(absolute(in.Dir, in.Files[0]))
	}
	if err := d.readVariables(start); err != nil {
		return err
	}
	if len(in.Files) == 0 {
		separator := cmp.Or(d.env[pathSeparatorVariable], string(os.PathListSeparator))
		if in.Files, err = d.listedFiles(fileVariable, separator); err != nil {
			return err
		}
	}
	if len(in.Files) == 0 {
		if in.Files, err = d.defaultFiles(start); err != nil {
			d.Name = cmp.Or(d.Name, d.env[projectNameVariable]) // A name is enough for removing a project.
			return err
		}
	}
	d.Files = in.Files
	if d.sources, d.Dir, err = open(in); err != nil {
		return err
	}
	if in.ProjectDir != "" {
		d.Dir = start
	}
	if d.Dir != start && len(d.in.EnvFiles) == 0 {
		if err := d.readDotEnv(d.Dir); err != nil {
			return err
		}
	}
	return d.chooseName()
}

// readVariables reads the env files that flags or COMPOSE_ENV_FILES name, or else the .env file in dir.
func (d *Discovery) readVariables(dir string) (err error) {
	if len(d.in.EnvFiles) == 0 && d.env[envFilesVariable] == "" {
		if err := d.readDotEnv(dir); err != nil {
			return err
		}
	}
	if len(d.in.EnvFiles) == 0 {
		if d.in.EnvFiles, err = d.listedFiles(envFilesVariable, ","); err != nil {
			return err
		}
	}
	// The files override the .env file that has named them, but not the environment of the command.
	values := map[string]string{}
	lookup := firstOf(d.in.Env, values, d.env)
	for _, file := range d.in.EnvFiles {
		path := absolute(d.in.Dir, file)
		d.disk.inputs.noteVariableFile(path, false)
		more, err := d.disk.readInterpretedEnvFile(path, lookup)
		if d.disk.inputs.mayProvide(err) {
			continue
		}
		if err != nil {
			return fmt.Errorf("env file %s: %w", file, err)
		}
		maps.Copy(values, more)
		if variablesExtent(nil, values).bytes > maxExpanded {
			return fmt.Errorf("env file %s: the variables of all env files have more than %d MiB: use shorter values", file, maxExpanded>>20)
		}
	}
	maps.Copy(d.env, values)
	maps.Copy(d.env, d.in.Env)
	return nil
}

// readDotEnv adds the variables of the .env file in dir that are not set yet.
func (d *Discovery) readDotEnv(dir string) error {
	path := filepath.Join(dir, ".env")
	disabled, err := d.Switch(disableEnvFileVariable)
	// A stack from a registry gets only the variables that the user passes explicitly.
	if err != nil || disabled || len(d.in.Artifacts) > 0 || !d.disk.isFile(path) {
		return err
	}
	values, err := d.disk.readInterpretedEnvFile(path, firstOf(d.env))
	if err != nil {
		return err
	}
	before := d.env
	d.env = values
	maps.Copy(d.env, before)
	disabled, err = d.Switch(disableEnvFileVariable)
	if disabled {
		d.env = before
	} else {
		d.disk.inputs.noteVariableFile(path, true)
	}
	return err
}

// isFile reports whether a path exists and is not a directory. Python projects often have a directory named .env.
func (d disk) isFile(path string) bool {
	if d.none {
		return false
	}
	info, err := os.Stat(path)
	if err != nil {
		return errors.Is(err, fs.ErrPermission) // Reading the file reports the error.
	}
	return !info.IsDir()
}

// defaultFiles returns the Compose file with a default name in start or in its nearest parent, and its override file.
func (d *Discovery) defaultFiles(start string) ([]string, error) {
	for dir := start; ; dir = filepath.Dir(dir) {
		if file := d.preferredFile(dir, defaultFileNames); file != "" {
			if override := d.preferredFile(dir, overrideFileNames); override != "" {
				d.override = override
				return []string{file, override}, nil
			}
			return []string{file}, nil
		}
		names := api.OrList(defaultFileNames...)
		// In a git repository, a wrong path must not deploy the project of a parent directory.
		if d.in.Remote {
			return nil, fmt.Errorf("%w: the directory has no %s", ErrNoComposeFile, names)
		}
		if dir == filepath.Dir(dir) {
			return nil, fmt.Errorf("%w: %s and its parent directories have no %s", ErrNoComposeFile, start, names)
		}
	}
}

// preferredFile returns the first of the files that exists in dir, or "".
func (d *Discovery) preferredFile(dir string, names []string) string {
	found := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !d.disk.isFile(filepath.Join(dir, name)) })
	if len(found) == 0 {
		return ""
	}
	if len(found) > 1 {
		d.warn(fmt.Sprintf("found several Compose files with default names: %s is used, and %s is ignored", found[0], strings.Join(found[1:], ", ")))
	}
	return displayPath(d.in.Dir, filepath.Join(dir, found[0]))
}

// chooseName sets the project's name, unless the caller has chosen one.
func (d *Discovery) chooseName() error {
	if d.Name != "" {
		return nil
	}
	if d.Name = d.env[projectNameVariable]; d.Name != "" {
		if err := CheckProjectName(d.Name); err != nil {
			return fmt.Errorf("%s=%s: %w", projectNameVariable, d.Name, err)
		}
		d.NamedByFile = d.in.Env[projectNameVariable] == "" && len(d.in.Artifacts) == 0
		return nil
	}
	var written string
	for _, s := range d.sources {
		for _, doc := range s.docs {
			if n := child(doc, "name"); hasYAMLValue(n) {
				written = n.Value
			}
		}
	}
	vars := silentSubstitution(func() map[string]string { return d.env })
	vars.semantics = ComposeSemantics
	hasVariable := strings.Contains(written, "$") // Its value may come from the command.
	written, err := vars.replace(written)
	if err != nil {
		return fmt.Errorf("the top-level name: %w", err)
	}
	d.NamedByFolder = written == ""
	d.NamedByFile = written != "" && !hasVariable && len(d.in.Artifacts) == 0
	written = cmp.Or(written, filepath.Base(d.Dir))
	if d.Name = loader.NormalizeProjectName(written); d.Name == "" {
		return fmt.Errorf("cannot derive a project name from %q, which has no ASCII letters or digits: choose a name with --project-name", written)
	}
	return nil
}

// CheckProjectName returns an error if Docker Compose does not accept a name for a project.
func CheckProjectName(name string) error {
	if name == "" || loader.NormalizeProjectName(name) != name {
		return errors.New("a project name may contain only lower-case letters, digits, - and _, and must begin with a letter or digit")
	}
	return nil
}
