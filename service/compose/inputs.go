package compose

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/lib/secret/redact"
)

// ClusterInputs is what a cluster adds to the files of a project: the variables of the stack, and the env files and
// secrets of its last deployment. A variable of the stack overrides all others. An env file or secret of the last
// deployment is used only if this machine does not have it.
type ClusterInputs struct {
	api.StackInputs
	// Fetch returns values. It is asked only for those that the files need outside of secrets.
	Fetch func(api.InputRequest) (api.InputValues, error)
	// Services returns the specs of the stack's services in the cluster. It may be nil if there are none.
	Services func() ([]swarm.ServiceSpec, error)
	// Machine is the name of this machine. It tells the project's folder from the same path on other machines.
	Machine string
	// Defaults has values for the variables that neither the stack nor the caller sets. Only preview environments have them.
	Defaults []DefaultVariable
}

// inputs completes the variables and env files of one project with ClusterInputs, and notes what the project has read.
// Its methods do nothing on a nil receiver.
type inputs struct {
	// texts and envTexts hold the files that were read, by path. An env file may be a pipe, so it is read only once.
	texts    map[string][]byte
	envTexts map[string]*envText
	// variableFiles lists the env files for interpolation. A later file overrides an earlier file.
	variableFiles []string
	// includedEnvFiles lists the env files of included projects, which the compose-go library reads.
	includedEnvFiles []string
	// earlyWarnings are about the variables that env files refer to, before the stack's variables were known.
	earlyWarnings []string
	// hasMissingFile is true if an env file for interpolation was not available before the cluster was asked.
	hasMissingFile bool

	// connect sets the following fields, once the stack's name is known. cluster is empty if there is no cluster.
	isConnected bool
	unconnected *inputs // unconnected is the state before connect.
	cluster     ClusterInputs
	stack       string
	dir         string
	folder      string // folder identifies dir among the folders of all machines.
	shell       map[string]string
	masked      *redact.Redactor
	isRendering bool
	// public holds the texts that are not masked, because a value may also be the name of the stack or of a service.
	public []string

	// forgotten lists the env files for interpolation that the last deployment was given, and that this command does not
	// name. It is empty if the user has named other files.
	forgotten []string
	// emptied is Stack.EmptiedEnvFiles.
	emptied []string

	env       map[string]string // env is the project's variables, which fetch adds to.
	local     map[string]string // local has the values that the variables would have without the cluster.
	fetched   map[string]api.Variable
	defaults  map[string]DefaultVariable // defaults has those of cluster.Defaults that apply.
	used      map[string]bool
	usesAll   bool
	dataFrom  map[string]string // See api.ComposeSources.DataFrom.
	inSecrets map[string]bool   // inSecrets names the variables that provide the content of secrets.
	notes     []string
	questions []api.Question
	err       error // err is the first error of Fetch or Services.

	// secretOnly names the variables that the Compose files use only as the content of secrets.
	secretOnly map[string]bool
	// deployed holds the container of each service in the cluster, by its name. It is nil until it is needed.
	deployed map[string]*swarm.ContainerSpec
}

// envText is the content of an env file.
type envText struct {
	text         []byte
	wasEncrypted bool
	isKept       bool // isKept is true if the text comes from the last deployment.
	isMounted    bool // isMounted is true if a deployed service has the file as its env_file.
	isRequired   bool // isRequired is true if such a service does not say "required: false".
	isLocal      bool // isLocal is true if the text comes from this machine.
}

func newInputs(in Input) *inputs {
	if in.Cluster == nil {
		return nil
	}
	return &inputs{texts: map[string][]byte{}, envTexts: map[string]*envText{}}
}

// connect asks the cluster what it has for the stack.
func (s *inputs) connect(in Input) {
	if s == nil || s.isConnected {
		return
	}
	s.unconnected = new(*s)
	s.isConnected = true
	if cluster := in.Cluster(in.Name); cluster != nil {
		s.cluster = *cluster
	}
	s.dir, s.shell, s.masked, s.isRendering = in.Discovery.Dir, in.Env, in.Decrypted, in.isRendering
	s.stack = in.Name
	s.local, s.public = in.Discovery.env, []string{in.Name}
	for _, file := range in.Discovery.sources {
		s.public = append(s.public, string(file.content))
	}
	s.fetched, s.used = map[string]api.Variable{}, map[string]bool{}
	s.dataFrom, s.inSecrets = map[string]string{}, map[string]bool{}
	maps.Copy(s.dataFrom, s.cluster.DataFrom) // A secret of another profile is not converted, but stays in the cluster.
	s.adoptDefaults(in)
	s.folder = s.folderOf(in)
	s.dropDeletedFiles(in.Discovery.disk)
	if len(in.Artifacts) > 0 || in.Alone {
		return // Such a stack gets only the env files that the user names.
	}
	s.addEarlierFiles(in.Discovery)
}

// ForgetCluster makes the next Load ask the cluster for its variables and env files again.
func (d *Discovery) ForgetCluster() {
	if s := d.disk.inputs; s != nil && s.isConnected {
		*s = *s.unconnected
		// The texts of this machine stay, because an env file may be a pipe.
		maps.DeleteFunc(s.envTexts, func(_ string, f *envText) bool { return !f.isLocal })
	}
}

// key returns the name of a file in api.ComposeSources.
func (s *inputs) key(path string) string {
	if relative, err := filepath.Rel(s.dir, path); err == nil {
		path = relative
	}
	return filepath.ToSlash(path)
}

// isDotEnv reports whether a path is the project's .env file, which the stack's variables are added to.
func (s *inputs) isDotEnv(path string) bool { return s.isConnected && s.key(path) == ".env" }

// setVariables sets the project's variables. It reads the env files for interpolation again if the cluster can change
// their result, because one line of such a file may refer to a variable of the stack.
func (s *inputs) setVariables(p *Project) error {
	if s == nil {
		return nil
	}
	s.env = p.env
	if len(s.cluster.Variables) == 0 && !s.hasMissingFile {
		p.Warnings = append(p.Warnings, s.earlyWarnings...)
		return nil
	}
	clear(s.env)
	for _, path := range s.variableFiles {
		values, err := p.disk.readInterpretedEnvFile(path, func(name string) (string, bool) {
			if v, ok := s.fetched[name]; ok {
				return v.Value.Reveal(), true
			}
			return firstOf(s.shell, s.env)(name)
		})
		if err != nil && p.semantics == ComposeSemantics {
			return fmt.Errorf("env file %s: %w", displayPath(p.discovery.in.Dir, path), err)
		}
		if err != nil {
			return err
		}
		maps.Copy(s.env, values)
	}
	maps.Copy(s.env, s.shell)
	for name, v := range s.fetched {
		s.env[name] = v.Value.Reveal()
	}
	s.askAboutOtherSettings()
	return s.err
}

// use notes that the project needs the values of variables, and fetches those that the stack has.
func (s *inputs) use(names ...string) {
	if s == nil {
		return
	}
	for _, name := range names {
		s.used[name] = true
	}
	s.fetchVariables(names)
}

func (s *inputs) fetchVariables(names []string) {
	var request api.InputRequest
	for _, name := range s.cluster.Variables {
		if _, known := s.fetched[name]; known || !slices.Contains(names, name) {
			continue
		}
		if v, isDefault := s.defaults[name]; isDefault {
			s.questions = append(s.questions, v.Questions...)
			s.setFetched(v.Variable)
		} else {
			request.Variables = append(request.Variables, name)
		}
	}
	if len(request.Variables) == 0 {
		return
	}
	for _, v := range s.fetch(request).Variables {
		s.setFetched(v)
	}
}

func (s *inputs) setFetched(v api.Variable) {
	s.fetched[v.Name] = v
	s.env[v.Name] = v.Value.Reveal()
	s.mask(v.Value)
}

func (s *inputs) fetch(request api.InputRequest) (values api.InputValues) {
	if s.err == nil {
		values, s.err = s.cluster.Fetch(request)
	}
	s.questions = append(s.questions, values.Questions...)
	s.mask(values.Earlier...)
	return values
}

func (s *inputs) mask(values ...secret.Value) {
	if s.masked == nil || len(values) == 0 {
		return
	}
	s.masked.Add(values...)
	for _, text := range s.public {
		s.masked.AddPublic(text)
	}
	s.public = nil
}

// failure returns the error of the cluster. Whatever else has failed may follow from the values that are missing.
func (s *inputs) failure() error {
	if s == nil {
		return nil
	}
	return s.err
}

// readEnvText returns the content of an env file: that of this machine, or else that of the last deployment.
func (s *inputs) readEnvText(path string, d disk) (*envText, error) {
	f := s.envTexts[path]
	if f == nil {
		text, wasEncrypted, err := d.readLocalText(path)
		f = &envText{text: text, wasEncrypted: wasEncrypted, isLocal: true}
		if errors.Is(err, fs.ErrNotExist) && s.isConnected && !d.none {
			f, err = s.missingEnvText(path, err)
		}
		if err != nil {
			return nil, err
		}
		s.envTexts[path] = f
	}
	s.fetchVariables(variablesOfEnvText(f.text))
	return f, s.err
}

// missingEnvText returns what takes the place of an env file that does not exist, or else the error notFound.
func (s *inputs) missingEnvText(path string, notFound error) (*envText, error) {
	key := s.key(path)
	if s.wasRead(key) {
		if kept := s.fetch(api.InputRequest{EnvFiles: []string{key}}).EnvFiles; len(kept) > 0 {
			text := []byte(kept[0].Text.Reveal())
			for _, statement := range statementsOf(text) {
				s.mask(secret.New(statement.value))
			}
			return &envText{text: text, isKept: true}, nil
		}
	}
	if s.err != nil {
		return nil, s.err
	}
	if s.isDotEnv(path) && len(s.cluster.Variables) > 0 {
		return &envText{}, nil
	}
	return nil, notFound
}

// mount notes that a service has an env file as its env_file. It reports whether the cluster adds variables to the file.
func (s *inputs) mount(path string, isRequired bool) bool {
	if s == nil || s.envTexts[path] == nil {
		return false
	}
	s.envTexts[path].isMounted = true
	s.envTexts[path].isRequired = s.envTexts[path].isRequired || isRequired
	s.use(variablesOfEnvText(s.envTexts[path].text)...)
	return s.isDotEnv(path)
}

// noteText records the content of a file that is not an env file, a secret or a config.
func (s *inputs) noteText(path string, data []byte) {
	if s != nil && unpacked(path) == path {
		s.texts[path] = data
	}
}

// noteVariableFile adds an env file for interpolation. It overrides the earlier files, unless it only provides defaults.
func (s *inputs) noteVariableFile(path string, onlyDefaults bool) {
	switch {
	case s == nil:
	case onlyDefaults:
		s.variableFiles = slices.Insert(s.variableFiles, 0, path)
	default:
		s.variableFiles = append(s.variableFiles, path)
	}
}

// mayProvide reports whether an error is about a missing env file, which the cluster may have. Load then decides.
func (s *inputs) mayProvide(err error) bool {
	if s == nil || !errors.Is(err, fs.ErrNotExist) {
		return false
	}
	s.hasMissingFile = true
	return true
}
