package route

import (
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
)

// Login puts the cluster's login in front of a route. It is no middleware, because it applies to Traefik's routers, too,
// and no label may choose its position.
type Login struct {
	Stack string
	// IsPreview admits whoever may read the stack, instead of whoever may deploy it.
	IsPreview bool
	// PasswordHash is set for a private preview environment. Its password replaces the login where that is not available.
	PasswordHash string
	// Except has the paths that need no login, without a final slash.
	Except []string
}

// maxExemptPaths limits the work for each request.
const maxExemptPaths = 50

// loginLabels are read by readLogin, and not with the other settings.
var loginLabels = []string{api.LoginLabel, api.LoginExceptLabel, api.PrivatePreviewLabel}

func loginSettings() []Setting {
	return []Setting{
		{
			api.LoginLabel, "true or false",
			"require the cluster's login: admit whoever may deploy the stack, and name the user in the header Shoal-User", nil,
		},
		{api.LoginExceptLabel, "paths, such as /webhook,/api/health", "these paths, and the paths below them, need no login", nil},
	}
}

// readLogin returns the login of all routes that a service defines, or nil.
func readLogin(s *Service) (login *Login, problems []Problem) {
	fail := func(label, format string, args ...any) {
		problems = append(problems, Problem{Label: label, Text: fmt.Sprintf(format, args...)})
	}
	value, isSet := s.Labels[api.LoginLabel]
	isOn, err := parse.Bool(strings.TrimSpace(value))
	switch {
	case !isSet:
		isOn = false
	case err != nil:
		fail(api.LoginLabel, "%q is neither true nor false: write %s=true", value, api.LoginLabel)
	case isOn && !Routed(s.Labels):
		fail(api.LoginLabel, "the service has no route in the built-in reverse proxy: add a label such as shoal.http=app.example.com")
	case isOn && strings.TrimSpace(s.Labels["shoal.http.tls"]) == "off":
		fail(api.LoginLabel, "the login needs HTTPS: remove this label, or shoal.http.tls=off")
	case isOn && strings.Contains(s.Labels[api.HTTPLabel], "*"):
		fail(api.LoginLabel, "%s=%q has a wildcard, but a login may return only to domains that the route names: list them",
			api.HTTPLabel, s.Labels[api.HTTPLabel])
	}
	list, hasExceptions := s.Labels[api.LoginExceptLabel]
	except, err := readExemptPaths(list)
	switch {
	case err != nil:
		fail(api.LoginExceptLabel, "%v", err)
	case hasExceptions && !isSet:
		fail(api.LoginExceptLabel, "the service has no login: add the label %s=true", api.LoginLabel)
	}
	if hash := s.Labels[api.PrivatePreviewLabel]; hash != "" {
		// The files of a branch choose the exempt paths, and they must not make the preview public.
		return &Login{Stack: s.home(), IsPreview: true, PasswordHash: hash}, problems
	}
	if !isOn {
		return nil, problems
	}
	return &Login{Stack: s.home(), IsPreview: s.IsPreview, Except: except}, problems
}

func readExemptPaths(list string) (paths []string, _ error) {
	entries := splitList(list)
	if len(entries) > maxExemptPaths {
		return nil, fmt.Errorf("the label has %d paths, but at most %d are allowed: list the paths above them", len(entries), maxExemptPaths)
	}
	for _, entry := range entries {
		if !isPlainPath(entry) {
			return nil, fmt.Errorf("%.80q is not a path such as /webhook: it must begin with a slash, and have only letters, "+
				"digits and %s, without .. and //; a path already includes all paths below it", entry, pathPunctuation)
		}
		if entry == "/" {
			return nil, fmt.Errorf("%q would exempt every path: remove the label %s instead", entry, api.LoginLabel)
		}
		paths = append(paths, strings.TrimSuffix(entry, "/"))
	}
	return paths, nil
}

// pathPunctuation has the characters besides letters and digits that no web server decodes or treats specially.
const pathPunctuation = "/-._~:@="

// isPlainPath reports whether every application reads a path in the same way. Applications differ in how they treat
// escapes, backslashes, semicolons and empty segments, so each of these could lead out of an exempt path.
func isPlainPath(path string) bool {
	isSpecial := func(c rune) bool {
		return c > 'z' && c != '~' || !isLetter(byte(c)) && (c < '0' || c > '9') && !strings.ContainsRune(pathPunctuation, c)
	}
	return strings.HasPrefix(path, "/") && !strings.ContainsFunc(path, isSpecial) && !strings.Contains(path, "..") && !strings.Contains(path, "//")
}

// Exempts reports whether a request needs no login. escapedPath is the path as the task gets it.
func (l *Login) Exempts(escapedPath string) bool {
	covers := func(exempt string) bool {
		rest, ok := strings.CutPrefix(escapedPath, exempt)
		return ok && (rest == "" || rest[0] == '/')
	}
	return slices.ContainsFunc(l.Except, covers) && isPlainPath(escapedPath)
}

// setLogin gives the login to all routes of a service that can reach a task.
func (p *parsed) setLogin() {
	login, problems := readLogin(&p.service)
	p.problems = append(p.problems, problems...)
	isRedirect := func(m Middleware) bool { return m.Name == api.RedirectFromLabel && m.RedirectRegex != nil }
	for _, r := range p.routes {
		if !slices.ContainsFunc(r.Middleware, isRedirect) {
			r.Login = login
		}
	}
	for _, r := range p.routers {
		r.route.Login = login
	}
}

// BeforeLogin returns how many of the route's first middlewares run before its login. They only refuse clients or set
// response headers, so the login sees the request as the client has sent it.
func (r *Route) BeforeLogin() int {
	for i, m := range r.Middleware {
		setsResponseHeaders := m.Headers != nil && m.Headers.CORS == nil && len(m.Headers.Request) == 0
		if m.AllowFrom == nil && m.RateLimit == nil && !setsResponseHeaders {
			return i
		}
	}
	return len(r.Middleware)
}

// LoginAt returns the login of a service's routes at a host, or nil. Only a route that names the host counts. Someone else may
// serve a host below a wildcard, and would get the code of a login. That is tolerable only for a preview, whose users confirm
// the host.
func LoginAt(s Service, host string) *Login {
	isBelow := func(name string) bool {
		domain, isWildcard := strings.CutPrefix(name, "*")
		return isWildcard && strings.HasSuffix(host, domain) && api.CheckConsole(host) == nil
	}
	table, _ := Compile([]Service{s}) // Routes that need the labels of other services are among the waiting routes.
	for _, r := range slices.Concat(table.Routes(), table.Waiting()) {
		isNamed := slices.Contains(r.names, host) && !strings.HasPrefix(host, "*")
		if r.Login != nil && (isNamed || r.Login.IsPreview && slices.ContainsFunc(r.names, isBelow)) {
			return r.Login
		}
	}
	return nil
}

// RoutedPorts returns the published ports of a spec that reach the same port of its tasks as its own routes. labels are the
// routing labels of the spec.
func RoutedPorts(spec *swarm.ServiceSpec, labels map[string]string) (ports []swarm.PortConfig) {
	published := api.PortsOf(spec)
	if len(published) == 0 {
		return nil
	}
	routed := OwnPorts(labels, spec.Name)
	for _, p := range published {
		isTCP := p.Protocol == swarm.PortConfigProtocolTCP || p.Protocol == ""
		if isTCP && (slices.Contains(routed, 0) || slices.Contains(routed, uint16(p.TargetPort))) {
			ports = append(ports, p)
		}
	}
	return ports
}
