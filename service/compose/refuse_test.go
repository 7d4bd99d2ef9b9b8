package compose

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// one loads a stack file from a string and returns the warnings and the error.
func one(t testing.TB, text string) ([]string, error) {
	t.Helper()
	p, err := Load(t.Context(), Input{Name: "st", Files: []string{"-"}, Stdin: strings.NewReader(text), Dir: t.TempDir()})
	if err != nil {
		return nil, err
	}
	_, err = p.Stack("st")
	return p.Warnings, err
}

// TestRefused checks the error messages for stack files that cannot be deployed.
func TestRefused(t *testing.T) {
	const web = "services:\n  web:\n    image: x\n    "
	gpu := func(request string) string {
		return web + "deploy: {resources: {reservations: {devices: [" + request + "]}}}"
	}
	for name, test := range map[string]struct{ file, want string }{
		"nothing":       {"", "empty compose file"},
		"not yaml":      {"services: [", "<stdin>:2: yaml: "},
		"in a list":     {web + "command: [a, 1]", "<stdin>:4: "},
		"below a list":  {web + "ports: [{target: x}]", "<stdin>:4: "},
		"unknown field": {web + "imge: y", "<stdin>:4: services.web.imge: there is no such field; did you mean image?"},
		"two at once":   {web + "imge: y\n    cpuset: '1'", "<stdin>:4: services.web.imge: there is no such field; did you mean image?\n<stdin>:5: services.web.cpuset is not supported: not available for services"},
		"all at once": {web + "cpuset: '1'\n    secrets: [a, b]\n    volumes: ['data:/d', 'more:/m']\n    deploy: {mode: global, replicas: 2}\n    ports: [{target: 80, published: 80}]\n  b:\n    command: x\n" +
			"    depends_on: [c, d]\nsecrets: {s: {file: ./none}}\n", `<stdin>:4: services.web.cpuset is not supported: not available for services
<stdin>:9: services.b: the service has no image to run and no build section
<stdin>:7: services.web.deploy.replicas: replicas can only be used with replicated or replicated-job mode
<stdin>:6: services.web.volumes[0]: undefined volume "data": add it to the top-level section volumes
<stdin>:6: services.web.volumes[1]: undefined volume "more": add it to the top-level section volumes
<stdin>:5: services.web.secrets: undefined secret "a": add it to the top-level section secrets
<stdin>:5: services.web.secrets: undefined secret "b": add it to the top-level section secrets
<stdin>:12: secrets.s.file: open `},
		"refused and ill-typed":  {web + "cpuset: '1'\n    deploy: {replicas: many}", "<stdin>:4: services.web.cpuset is not supported: not available for services\n<stdin>:5: services.web.deploy.replicas: \"many\" is not a valid number for this field"},
		"host_ip is a name":      {web + "ports: [{target: 80, host_ip: localhost}]", `invalid ip address: localhost`},
		"host_ip without port":   {web + "ports: ['127.0.0.1::80', '81:81']", "<stdin>:4: services.web.ports: a port on host IP address 127.0.0.1 has no published port number"},
		"merged field":           {"x-a: &a\n  cpuset: '1'\nservices:\n  web:\n    <<: *a\n    image: x", "<stdin>:2: services.web.cpuset is not supported"},
		"no image":               {"services:\n  web:\n    command: x", "<stdin>:2: services.web: the service has no image to run and no build section"},
		"network":                {web + "networks: [back]", `services.web.networks.back: undefined network "back": add it to the top-level section networks`},
		"volume":                 {web + "volumes: ['data:/d']", `<stdin>:4: services.web.volumes[0]: undefined volume "data": add it to the top-level section volumes`},
		"secret":                 {web + "secrets: [a]", `<stdin>:4: services.web.secrets: undefined secret "a": add it to the top-level section secrets`},
		"two mounts":             {web + "volumes: [/a]\n    tmpfs: /a", "<stdin>:5: services.web.tmpfs[0]: another mount already uses the target /a"},
		"type":                   {web + "deploy: {replicas: many}", `<stdin>:4: services.web.deploy.replicas: "many" is not a valid number for this field`},
		"no boolean":             {web + "read_only: ${X:-maybe}", `<stdin>:4: services.web.read_only: "maybe" is neither true nor false`},
		"no duration":            {web + "healthcheck: {interval: soon}", `<stdin>:4: 'services.web.healthcheck.interval' time: invalid duration "soon"`},
		"indentation":            {web + "command: x\n   bad: y", "<stdin>:5: yaml: while parsing a block mapping at line 2, column 3: line 5, column 4: did not find expected key"},
		"mode":                   {web + "deploy: {mode: global, replicas: 2}", "<stdin>:4: services.web.deploy.replicas: replicas can only be used with replicated"},
		"schema":                 {web + "deploy: {update_config: {order: sideways}}", "<stdin>:4: "},
		"circle":                 {web + "depends_on: [b]\n  b:\n    image: x\n    depends_on: [web]", "services have a circular dependency: b > web > b"},
		"never completes":        {web + "depends_on: {b: {condition: service_completed_successfully}}\n  b: {image: x}", `<stdin>:4: services.web.depends_on.b: service "b" is not a job and never completes`},
		"required":               {web + "command: ${MUST:?say it}", "say it"},
		"no file":                {web + "secrets: [a]\nsecrets: {a: {file: ./none}}", "<stdin>:5: secrets.a.file: open "},
		"tab":                    {"services:\n  web:\n\timage: x", "<stdin>:3: the line is indented with a tab"},
		"colon":                  {web + "user: a: b", "<stdin>:4: yaml: line 4, column 12: mapping values are not allowed"},
		"at":                     {web + "user: @a", "<stdin>:4: a value that begins with '@' has to be in quotes"},
		"anchor":                 {web + "user: *a", "<stdin>:4: yaml: line 4, column 11: unknown anchor"},
		"no-break space":         {web + "user:\u00a0a\n    tty: true", "<stdin>:4: the line contains a no-break space"},
		"legacy encoding":        {web + "user: f\xfc", "<stdin>:4: the byte 0xfc is not UTF-8: save the file as UTF-8"},
		"twice":                  {web + "user: a\n    user: b", `<stdin>:5: services.web has the key "user" twice, first on line 4`},
		"pair in a list":         {web + "labels:\n    - a: b", `<stdin>:5: services.web.labels[0]: a list item cannot be a mapping here: write "a=b", or remove the dashes to turn the list into a mapping`},
		"port too high":          {web + "ports: ['80800:80']", `<stdin>:4: services.web.ports[0]: "80800:80": invalid hostPort: 80800: a port must be a number from 1 to 65535, or a range such as 8000-8010`},
		"port of three":          {web + "ports: ['8080:80:tcp']", `<stdin>:4: services.web.ports[0]: invalid port "8080:80:tcp": put a slash before the protocol, as in 8080:80/tcp`},
		"GPU by name":            {web + "gpus: [{device_ids: ['3']}]", "<stdin>:4: services.web.gpus[0].device_ids is not supported: tasks can run on any node, and GPU IDs differ between nodes; use count"},
		"no GPU":                 {gpu("{count: 0, capabilities: [gpu]}"), "<stdin>:4: services.web.deploy.resources.reservations.devices[0].count: 0 is not a valid number of GPUs"},
		"other driver":           {gpu("{driver: cdi, capabilities: [gpu]}"), `<stdin>:4: services.web.deploy.resources.reservations.devices[0].driver: GPU driver "cdi" is not supported: use nvidia, or omit the driver`},
		"other device":           {gpu("{capabilities: [tpu]}"), `<stdin>:4: services.web.deploy.resources.reservations.devices[0].capabilities: GPU capability "tpu" is not supported: the supported capabilities are gpu, compat32, `},
		"two at one path":        {web + "volumes: ['/a:/x', '/b:/x/']", "<stdin>:4: services.web.volumes[1]: another mount already uses the target /x, on line 4"},
		"circular anchor":        {"a: &a [*a]", ""},
		"bomb":                   {bomb(), "more than 200000 entries after expanding YAML aliases"},
		"many entries, unparsed": {"x-a: [" + strings.Repeat("1,", maxNodes+1), "<stdin>: more than 200000 entries: remove entries"},
		"many empty entries":     {"x-a: {" + strings.Repeat("a,", maxNodes/2) + "}", "<stdin>: more than 200000 entries: remove entries"},
		"deep":                   {strings.Repeat("[", 5000), ""},
		"large base":             {largeBase(), "more than 400000 entries with each use of this service in extends"},
		"ranges of ports":        {oneService("ports", "- 'N-65535:N-65535'")(100), "the stack has more than 200000 entries after extends and port ranges are expanded (each port counts as one entry)"},
		"long command":           {web + "command: '" + strings.Repeat("x", 200_000) + "'", "line 4: command has more than 128 KiB"},
		"nested variables":       {"name: '" + strings.Repeat("${A:-", 21) + strings.Repeat("}", 21) + "'", "line 1: variables are nested more than 20 levels deep"},
		"nested":                 {strings.Repeat("[", 500) + strings.Repeat("]", 500), "nested more than 200 levels deep"},
		"large":                  {"#" + strings.Repeat("x", maxFile), "is larger than the limit of 4 MiB"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := one(t, test.file)
			if err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("got %v, want %q", err, test.want)
			}
		})
	}
}

// TestOneMistake checks that one mistake in a stack file produces exactly one error message, with the line
// number, before anything is created.
func TestOneMistake(t *testing.T) {
	const web = "services:\n  web:\n    image: x\n    "
	for name, test := range map[string]struct{ file, want string }{
		"pair in a list":              {web + "deploy:\n      labels:\n        - a: b", `<stdin>:6: services.web.deploy.labels[0]: a list item cannot be a mapping here: write "a=b", or remove the dashes to turn the list into a mapping`},
		"pair in an environment":      {web + "environment:\n    - A: 1\n    - B=2", `<stdin>:5: services.web.environment[0]: a list item cannot be a mapping here: write "A=1", or remove the dashes to turn the list into a mapping`},
		"pair in labels of a network": {"services: {web: {image: x}}\nnetworks:\n  default:\n    labels:\n      - a: b", `<stdin>:5: networks.default.labels[0]: a list item cannot be a mapping here: write "a=b", or remove the dashes to turn the list into a mapping`},
		"pair in hosts":               {web + "extra_hosts:\n      - db: 10.0.0.1", `<stdin>:5: services.web.extra_hosts[0]: a list item cannot be a mapping here: write "db:10.0.0.1", or remove the dashes to turn the list into a mapping`},
		"unknown field":               {web + "volume: [data:/data]", "<stdin>:4: services.web.volume: there is no such field; did you mean volumes?"},
		"unknown field of a network":  {"services: {web: {image: x}}\nnetworks:\n  default:\n    drivr: overlay", "<stdin>:4: networks.default.drivr: there is no such field; did you mean driver?"},
		"port":                        {web + "ports: ['8080:80:tcp']", `<stdin>:4: services.web.ports[0]: invalid port "8080:80:tcp": put a slash before the protocol, as in 8080:80/tcp`},
		"image":                       {web[:len(web)-6] + " <registry>/web", `<stdin>:3: services.web.image: "<registry>/web" is not a valid image reference: invalid reference format`},
		"image with capitals":         {web[:len(web)-6] + " example/Web", `<stdin>:3: services.web.image: "example/Web" is not a valid image reference: invalid reference format: repository name (example/Web) must be lowercase`},
		"relative mount":              {web + "volumes:\n      - /a\n      - data", `<stdin>:6: services.web.volumes[1]: the mount target "data" is not an absolute path in the container: write /data`},
		"relative long mount":         {web + "volumes: [{type: bind, source: /a, target: ./b}]", `<stdin>:4: services.web.volumes[0]: the mount target "./b" is not an absolute path in the container: write /b`},
		"drive":                       {web + "volumes: ['x:/data']\nvolumes: {x: }", `<stdin>:4: services.web.volumes[0]: the mount target "x:/data" is not an absolute path in the container: a single letter before a colon is read as a Windows drive: give the volume a longer name, or use the long syntax`},
		"relative tmpfs":              {web + "tmpfs: [tmp]", `<stdin>:4: services.web.tmpfs[0]: the mount target "tmp" is not an absolute path in the container: write /tmp`},
		"bridge":                      {web + "networks: [back]\nnetworks:\n  back:\n    driver: bridge", `<stdin>:7: networks.back.driver: network driver bridge works on a single node only: use overlay, or omit the driver; or create the network beforehand with "shoal network create --scope swarm -d bridge NAME", and declare it as external; "shoal up" converts it to an overlay network`},
		"unknown driver":              {web + "networks: [back]\nnetworks:\n  back:\n    driver: overlayy", "<stdin>:7: networks.back.driver: network driver overlayy is not supported for the networks of a stack: use overlay, or omit the driver"},
		"host and others":             {web + "networks: [back, host]\nnetworks: {back: , host: {external: true}}", "<stdin>:4: services.web.networks: network host cannot be combined with other networks"},
		"restart condition":           {web + "deploy: {restart_policy: {condition: always}}", `<stdin>:4: services.web.deploy.restart_policy.condition: unknown value "always": must be any, on-failure or none`},
		"order":                       {web + "deploy: {update_config: {order: first}}", "<stdin>:4: services.web.deploy.update_config.order value must be one of 'start-first', 'stop-first'"},
		"key twice":                   {web + "tty: true\n    environment: {A: '1'}\n    tty: false", `<stdin>:6: services.web has the key "tty" twice, first on line 4`},
		"colon in a text":             {web + "environment:\n      A: b\n      T: Shop: new", "<stdin>:6: yaml: line 6, column 14: mapping values are not allowed in this context; a value that contains a colon followed by a space has to be in quotes"},
		"open quote":                  {web + "user: \"a\n    tty: true", "<stdin>:4: yaml: while scanning a quoted scalar at line 4, column 11: line 5, column 14: found unexpected end of stream"},
		"open list":                   {web + "command: [a, b\n    tty: true", "<stdin>:4: yaml: while parsing a flow sequence at line 4, column 14: line 5, column 8: did not find expected ',' or ']'"},
		"no colon":                    {web + "user\n    tty: true", "<stdin>:4: yaml: while scanning a simple key at line 4, column 5: line 5, column 5: could not find expected ':'"},
		"control character":           {web + "user: \x01", "<stdin>:4: yaml: control characters are not allowed (value: 1)"},
		"fence":                       {"```yaml\nservices: {}\n```\n", "<stdin>:1: this line is a Markdown code fence: remove it"},
		"list":                        {"- services", "<stdin>:1: the top level of the Compose file must be a mapping that begins with a field name, such as services:"},
		"merge of a text":             {web + "<<: a", "<stdin>:4: services.web: the value of the merge key << must be a mapping or a list of mappings"},
		"percent":                     {web + "user: %a\n    tty: true", "<stdin>:4: a value that begins with '%' has to be in quotes"},
		"backquote":                   {web + "user: `a`\n    tty: true", "<stdin>:4: a value that begins with '`' has to be in quotes"},
	} {
		t.Run(name, func(t *testing.T) {
			p, err := Load(t.Context(), Input{Name: "st", Files: []string{"-"}, Stdin: strings.NewReader(test.file), Dir: t.TempDir()})
			var stack *Stack
			if err == nil {
				stack, err = p.Stack("st")
			}
			if err == nil {
				err = stack.Refused()
			}
			if err == nil || err.Error() != test.want {
				t.Errorf("got  %v\nwant %s", err, test.want)
			}
		})
	}
}

// bomb returns a small YAML file whose aliases expand to 10^10 entries.
func bomb() string {
	text := "a0: &a0 [x,x,x,x,x,x,x,x,x,x]\n"
	for i := range 9 {
		from, to := string(rune('0'+i)), string(rune('1'+i))
		text += "a" + to + ": &a" + to + " [" + strings.TrimSuffix(strings.Repeat("*a"+from+",", 10), ",") + "]\n"
	}
	return text
}

func TestWarned(t *testing.T) {
	const web = "services:\n  web:\n    image: x\n    "
	for name, test := range map[string]struct{ file, want string }{
		"ignored":  {web + "expose: [80]", "<stdin>:4: services.web.expose is ignored: unnecessary: services on the same network reach each other on every port"},
		"restart":  {web + "restart: 'no'", "<stdin>:4: services.web.restart is ignored: use deploy.restart_policy.condition none; " + upHint},
		"selinux":  {web + "volumes: ['/a:/a:z']", "<stdin>:4: services.web.volumes[0]: the SELinux option z is ignored: set the SELinux label of the directory on the nodes yourself"},
		"variable": {web + "command: $NOWHERE", "the variable NOWHERE is not set: it is replaced by an empty string"},
		"default":  {web + "command: ${NOWHERE:-x} $$ESCAPED", ""},
		"setting of a container": {web + "labels: {shoal.gpus: '1'}", "<stdin>:4: services.web.labels.shoal.gpus: the label shoal.gpus configures the service and has no effect on a container: " +
			"move it to deploy.labels, or deploy with \"shoal up\""},
		"blank in a name":    {web + "environment: ['A = 1']", `<stdin>:4: services.web.environment[0]: the spaces around the name become part of the variable name "A ": remove them`},
		"health without CMD": {web + "healthcheck: {test: [curl, x]}", `<stdin>:4: services.web.healthcheck.test: Docker Engine ignores this health check: begin the list with "CMD", as in ["CMD", "curl"]`},
		"other stack":        {web + "depends_on: [mongo]", `<stdin>:4: services.web.depends_on: the Compose files do not define a service named "mongo"; if the service belongs to another stack, the deployment does not wait for it`},
		"decimal mode":       {web + "configs: [{source: c, mode: 400}]\nconfigs: {c: {content: x}}", "<stdin>:4: services.web.configs[0].mode: 400 is read as a decimal number, which is the file mode 0620: write 0400 if you meant an octal mode"},
		"mode that is meant": {web + "configs: [{source: c, mode: 292}, {source: c, target: b, mode: 0440}]\nconfigs: {c: {content: x}}", ""},
		"any address":        {web + "ports: ['0.0.0.0:53:53/udp', '[::]:54:54']\nversion: 3.8", ""},
		"named and z":        {web + "volumes: ['data:/a:z']\nvolumes: {data: }", "<stdin>:4: services.web.volumes[0]: the SELinux option z is ignored: set the SELinux label of the directory on the nodes yourself"},
		"optional file":      {web + "env_file: [{path: /none, required: false}]", "<stdin>:4: services.web.env_file[0]: skipped the optional env file /none: it does not exist"},
		"asks nothing":       {web + "privileged: false\n    links: []", ""},
		"extension":          {web + "x-anything: {a: b}", ""},
		"other profile":      {web + "command: x\n  b: {image: x, profiles: [b], cpuset: '1'}", ""},
	} {
		t.Run(name, func(t *testing.T) {
			warnings, err := one(t, test.file)
			if got := strings.Join(warnings, "\n"); err != nil || got != test.want {
				t.Errorf("got %q, %v, want %q", got, err, test.want)
			}
		})
	}
}

// TestFiles merges two stack files, and checks that variables are read from an explicitly named env file but
// not from .env.
func TestFiles(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"a.yml": "services:\n  web:\n    image: x:${TAG:-none}\n    environment: {A: '1', B: '1'}\n    ports: ['80:80']\n",
		"b.yml": "services:\n  web:\n    environment: {B: '2'}\n    ports: ['81:81']\n    deploy: {replicas: 3}\n",
		".env":  "TAG=from-dotenv\n",
		"x.env": "TAG=\"from x\"\nOTHER=${TAG}\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	in := Input{Name: "st", Files: []string{"a.yml", filepath.Join(dir, "b.yml")}, Dir: dir}
	stack, _ := loadStack(t, in)
	spec := stack.Services[0].Spec
	if c := spec.TaskTemplate.ContainerSpec; c.Image != "x:none" || strings.Join(c.Env, " ") != "A=1 B=2" || len(spec.EndpointSpec.Ports) != 2 || *spec.Mode.Replicated.Replicas != 3 {
		t.Errorf("merged: %+v", spec)
	}
	in.EnvFiles = []string{"x.env"}
	stack, _ = loadStack(t, in)
	if image := stack.Services[0].Spec.TaskTemplate.ContainerSpec.Image; image != "x:from x" {
		t.Errorf("image %q", image)
	}
	in.Env = map[string]string{"TAG": "given"}
	stack, _ = loadStack(t, in)
	if image := stack.Services[0].Spec.TaskTemplate.ContainerSpec.Image; image != "x:given" {
		t.Errorf("image %q", image)
	}
}

// TestReached checks that every stack file referenced by "include" or "extends" is validated, through any
// chain of references.
func TestReached(t *testing.T) {
	const refused = "\n    cpuset: '1'\n"
	for name, test := range map[string]struct {
		files map[string]string
		want  string
	}{
		"an include after one that was seen": {map[string]string{
			"a.yml": "include: [b.yml, c.yml]\n", "b.yml": "include: [c.yml, d.yml]\n",
			"c.yml": "services:\n  c: {image: x}\n", "d.yml": "services:\n  d:\n    image: x" + refused,
		}, "d.yml:4: services.d.cpuset is not supported"},
		"a service that an extended one extends": {map[string]string{
			"a.yml": "services:\n  a:\n    extends: {file: b.yml, service: b}\n",
			"b.yml": "services:\n  b:\n    extends: {service: c}\n  c:\n    image: x" + refused,
		}, "b.yml:6: services.c.cpuset is not supported"},
		"in the short form": {map[string]string{
			"a.yml": "services:\n  a:\n    extends: {file: b.yml, service: b}\n",
			"b.yml": "services:\n  b:\n    extends: c\n  c:\n    image: x" + refused,
		}, "b.yml:6: services.c.cpuset is not supported"},
		"by a merge": {map[string]string{
			"a.yml": "x-it: &it {extends: {file: b.yml, service: b}}\nservices:\n  a:\n    <<: *it\n",
			"b.yml": "services:\n  b:\n    image: x" + refused,
		}, "b.yml:4: services.b.cpuset is not supported"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			for name, text := range test.files {
				if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			p, err := Load(t.Context(), Input{Name: "st", Files: []string{"a.yml"}, Dir: dir})
			if err == nil || !strings.HasPrefix(err.Error(), test.want) {
				t.Errorf("got %v, %v, want %q", p, err, test.want)
			}
		})
	}
}

// TestFormsOfEnvFiles checks that the syntax of an env_file entry (short or long) takes effect for its
// service and for services that extend that service.
func TestFormsOfEnvFiles(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"a.yml": "services:\n" +
			"  short: {image: x, env_file: [.env, x.env]}\n" +
			"  long: {image: x, env_file: [{path: .env}, {path: './${WHICH}.env'}]}\n" +
			"  derived: {extends: long}\n" +
			"  other: {image: x, env_file: [{path: ./env}]}\n",
		".env": "A='1'\n", "x.env": "B='2'\n", "env": "C='3'\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	stack, _ := loadStack(t, Input{Name: "st", Files: []string{"a.yml"}, Dir: dir, Env: map[string]string{"WHICH": "x"}})
	want := map[string]string{"short": "A='1' B='2'", "long": "A=1 B=2", "derived": "A=1 B=2", "other": "C=3"}
	for _, s := range stack.Services {
		if got := strings.Join(s.Spec.TaskTemplate.ContainerSpec.Env, " "); got != want[s.Key] {
			t.Errorf("%s: %s, want %s", s.Key, got, want[s.Key])
		}
	}
}

// TestSettings checks that Compose settings that have no field in the service spec become service labels.
func TestSettings(t *testing.T) {
	p, err := Load(t.Context(), Input{Name: "st", Files: []string{"-"}, Dir: t.TempDir(), Stdin: strings.NewReader(
		"services: {web: {image: x, privileged: true, devices: ['/dev/fuse', '/dev/a:/dev/b:r', {source: /dev/c, target: /dev/d}]}}")})
	if err != nil {
		t.Fatal(err)
	}
	stack, err := p.Stack("st")
	if err != nil {
		t.Fatal(err)
	}
	labels := stack.Services[0].Spec.Labels
	settings, err := api.ReadSettings(map[string]string{api.PrivilegedLabel: labels[api.PrivilegedLabel], api.DevicesLabel: labels[api.DevicesLabel]})
	if err != nil || !settings.Privileged || len(settings.Devices) != 3 {
		t.Errorf("labels %v are %+v, %v", labels, settings, err)
	}
}

// TestDifferences checks that default values filled in by a manager are not reported as changes. It also
// checks which changes replace tasks.
func TestDifferences(t *testing.T) {
	stack, _ := loadStack(t, Input{Name: "st", Files: []string{"proxy.yml"}, Dir: testDir(t), Env: testEnv})
	again, _ := loadStack(t, Input{Name: "st", Files: []string{"proxy.yml"}, Dir: testDir(t), Env: testEnv})
	old, next := stack.Services[0].Spec, again.Services[0].Spec
	old.TaskTemplate.Runtime = "container"
	old.UpdateConfig = nil
	for i := range old.EndpointSpec.Ports {
		old.EndpointSpec.Ports[i].Protocol = "tcp"
	}
	if d := Differences(old, next); len(d) != 0 {
		t.Errorf("differences where there are none: %v", d)
	}
	replicas := uint64(4)
	next.Mode.Replicated.Replicas = &replicas
	next.TaskTemplate.ContainerSpec.Image = "other"
	d := Differences(old, next)
	if len(d) != 2 || d[0].String() != "~ Mode.Replicated.Replicas: 3 > 4" || d[0].Replaces() || !d[1].Replaces() {
		t.Errorf("differences: %v", d)
	}
	next = old
	next.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.role==manager"}}
	if d = Differences(old, next); len(d) == 0 || slices.ContainsFunc(d, func(d Difference) bool { return d.Replaces() || !d.Moves() }) {
		t.Errorf("differences in placement: %v", d)
	}
}

// TestPrecede checks that Precede never creates a cycle in the deployment order of services.
func TestPrecede(t *testing.T) {
	service := func(key string, after ...Dependency) Service { return Service{Key: key, After: after} }
	s := Stack{Services: []Service{service("a"), service("b", Dependency{Key: "c", Condition: Started}), service("c"), service("d")}}
	expect := func(want string) {
		t.Helper()
		order, err := s.Order()
		if err != nil {
			t.Fatal(err)
		}
		var keys []string
		for _, service := range order {
			keys = append(keys, service.Key)
		}
		if got := strings.Join(keys, " "); got != want {
			t.Errorf("order %s, want %s", got, want)
		}
	}
	expect("a c b d")
	s.Precede("d", "a")
	expect("d a c b")
	s.Precede("a", "d") // The opposite order is also requested when two services swap ports.
	s.Precede("b", "c") // This order contradicts the dependency in the stack file.
	s.Precede("a", "a")
	s.Precede("a", "x")
	expect("d a c b")
	s.Precede("b", "d")
	expect("c b d a")
}

// TestNoDifference checks that the default values of replicated jobs are not reported as changes.
func TestNoDifference(t *testing.T) {
	one, two := uint64(1), uint64(2)
	for name, c := range map[string]struct {
		old, next swarm.ReplicatedJob
		differ    int
	}{
		"once":            {swarm.ReplicatedJob{MaxConcurrent: &one, TotalCompletions: &one}, swarm.ReplicatedJob{}, 0},
		"as many at once": {swarm.ReplicatedJob{MaxConcurrent: &two, TotalCompletions: &two}, swarm.ReplicatedJob{MaxConcurrent: &two}, 0},
		"more":            {swarm.ReplicatedJob{MaxConcurrent: &one, TotalCompletions: &one}, swarm.ReplicatedJob{MaxConcurrent: &one, TotalCompletions: &two}, 1},
	} {
		old, next := swarm.ServiceSpec{Mode: swarm.ServiceMode{ReplicatedJob: &c.old}}, swarm.ServiceSpec{Mode: swarm.ServiceMode{ReplicatedJob: &c.next}}
		if d := Differences(old, next); len(d) != c.differ {
			t.Errorf("%s: %v", name, d)
		}
	}
}

func FuzzLoad(f *testing.F) {
	for _, name := range corpus {
		data, err := os.ReadFile(filepath.Join("testdata", name+".yml"))
		if err != nil {
			f.Fatal(err)
		}
		f.Add(string(data))
	}
	f.Add(bomb())
	f.Add("services:\n  a: &a\n    <<: *a\n    image: ${A:-${B}}\n")
	f.Add("services: {a: {image: x, ports: [80, '1-9:1-9', {target: 1}], volumes: ['a:b:c', {type: tmpfs}], ulimits: {n: {soft: 1}}}}")
	f.Fuzz(func(t *testing.T, text string) {
		if strings.Contains(text, "include") || strings.Contains(text, "file") {
			t.Skip("may name any file of the machine")
		}
		p, err := Load(t.Context(), Input{Name: "st", Files: []string{"-"}, Stdin: strings.NewReader(text), Dir: t.TempDir()})
		if err != nil {
			return
		}
		if _, err := p.Stack("st"); err == nil {
			if _, err := p.YAML(); err != nil {
				t.Errorf("what was read cannot be written: %v", err)
			}
		}
	})
}

// TestLongVariables checks that a short stack file cannot expand to a huge size by repeatedly referencing a
// long variable.
func TestLongVariables(t *testing.T) {
	for file, want := range map[string]string{
		"services: {web: {image: x, working_dir: '" + strings.Repeat("${A}", 10) + "'}}":                          "the variables in a single value expand to more than 128 KiB",
		"services: {web: {image: x, labels: [" + strings.Repeat("'a=${A}',", 5000) + "]}}":                        "<stdin>:1: the stack has more than 16 MiB",
		"services: {web: {image: x, working_dir: '" + strings.Repeat("${A:-", 3) + strings.Repeat("}", 3) + "'}}": "",
	} {
		_, err := Load(t.Context(), Input{Name: "s", Files: []string{"-"}, Stdin: strings.NewReader(file), Alone: true, Env: map[string]string{"A": strings.Repeat("y", 30_000)}})
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
