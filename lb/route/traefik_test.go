package route

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// TestTraefik checks the routes that result from typical real-world Traefik labels. Each expected route is
// written as one line.
func TestTraefik(t *testing.T) {
	for name, test := range map[string]struct {
		labels []string
		want   string
	}{
		"HTTP only": {
			[]string{"traefik.enable=true", "traefik.http.routers.whoami.rule=Host(`whoami.example.com`)", "traefik.http.routers.whoami.entrypoints=web", "traefik.http.services.whoami.loadbalancer.server.port=80"},
			"whoami plain http:80 Host(`whoami.example.com`) 26",
		},
		"Swarm with a certificate": {
			[]string{"traefik.enable=true", "traefik.docker.network=traefik-public", "traefik.constraint-label=traefik-public", "traefik.swarm.lbswarm=true", "traefik.http.routers.app.rule=Host(`app.example.com`)", "traefik.http.routers.app.entrypoints=websecure", "traefik.http.routers.app.tls.certresolver=letsencrypt", "traefik.http.services.app.loadbalancer.server.port=3000"},
			"app secure http:3000 Host(`app.example.com`) 23",
		},
		"two routers, one of which redirects": {
			[]string{
				"traefik.http.routers.app-http.rule=Host(`app.example.com`)", "traefik.http.routers.app-http.entrypoints=http", "traefik.http.routers.app-http.middlewares=https-redirect@docker",
				"traefik.http.middlewares.https-redirect.redirectscheme.scheme=https", "traefik.http.middlewares.https-redirect.redirectscheme.permanent=true",
				"traefik.http.routers.app-https.rule=Host(`app.example.com`)", "traefik.http.routers.app-https.entrypoints=https", "traefik.http.routers.app-https.tls=true",
			},
			"app-http plain http:0 Host(`app.example.com`) 23 https-redirect\napp-https secure http:0 Host(`app.example.com`) 23",
		},
		"capitals": {
			[]string{"Traefik.Enable=true", "traefik.HTTP.Routers.App.Rule=Host(`app.example.com`)", "traefik.http.routers.App.entryPoints=webSecure", "traefik.http.routers.App.tls.certResolver=x", "traefik.http.services.App.loadBalancer.server.port=80"},
			"app secure http:80 Host(`app.example.com`) 23",
		},
		"two services": {
			[]string{
				"traefik.http.routers.s3.rule=Host(`s3.example.com`)", "traefik.http.routers.s3.service=s3", "traefik.http.services.s3.loadbalancer.server.port=9000",
				"traefik.http.routers.ui.rule=Host(`minio.example.com`)", "traefik.http.routers.ui.service=ui", "traefik.http.services.ui.loadbalancer.server.port=9001", "traefik.http.services.ui.loadbalancer.server.scheme=https",
			},
			"ui plain secure https:9001 Host(`minio.example.com`) 25\ns3 plain secure http:9000 Host(`s3.example.com`) 22",
		},
		"version 2": {
			[]string{"traefik.http.routers.x.rule=Host(`a.example`,`b.example`) && PathPrefix(`/{any:api|v1}`)", "traefik.http.routers.x.priority=7"},
			"x plain secure http:0 (Host(`a.example`) || Host(`b.example`)) && PathRegexp(`^/(?:api|v1)`) 7",
		},
		"both entry points with TLS": {[]string{"traefik.http.routers.x.rule=Host(`a`)", "traefik.http.routers.x.entrypoints=web,websecure", "traefik.http.routers.x.tls=true"}, "x secure http:0 Host(`a`) 9"},
		"not enabled":                {[]string{"traefik.enable=false", "traefik.http.routers.x.rule=Host("}, ""},
		"redirect without a service": {[]string{"traefik.http.routers.x.rule=Host(`a`)", "traefik.http.routers.x.service=noop@internal", "traefik.http.routers.x.middlewares=r", "traefik.http.middlewares.r.redirectregex.regex=^https?://a/(.*)", "traefik.http.middlewares.r.redirectregex.replacement=https://b/$${1}"}, "x plain secure http:0 Host(`a`) 9 r"},
		"several middlewares, a chain": {
			[]string{
				"traefik.http.routers.x.rule=Host(`a`)", "traefik.http.routers.x.middlewares=all, gz",
				"traefik.http.middlewares.all.chain.middlewares=auth,strip", "traefik.http.middlewares.auth.basicauth.users=ann:" + hash,
				"traefik.http.middlewares.strip.stripprefix.prefixes=/x", "traefik.http.middlewares.gz.compress=true",
			},
			"x plain secure http:0 Host(`a`) 9 auth strip gz",
		},
	} {
		var lines []string
		for _, r := range compile(t, service("app", test.labels...)).Routes() {
			line := r.Name
			if r.Plain {
				line += " plain"
			}
			if r.Secure {
				line += " secure"
			}
			line += fmt.Sprintf(" %s:%d %s %d", r.Scheme, r.Port, r.Rule, r.Priority)
			for _, m := range r.Middleware {
				line += " " + m.Name
			}
			lines = append(lines, line)
		}
		if d := cmp.Diff(test.want, strings.Join(lines, "\n")); d != "" {
			t.Errorf("%s: %s", name, d)
		}
	}
}

// TestMiddlewares checks how each type of Traefik middleware is translated.
func TestMiddlewares(t *testing.T) {
	for _, test := range []struct {
		labels []string
		want   []Middleware
	}{
		{[]string{"addprefix.prefix=/api"}, []Middleware{{AddPrefix: "/api"}}},
		{[]string{"stripprefix.prefixes=/a,/b", "stripprefix.forceslash=false"}, []Middleware{{StripPrefix: []string{"/a", "/b"}}}},
		{[]string{"stripprefixregex.regex=/v[0-9]+"}, []Middleware{{StripRegex: []string{"^(?:/v[0-9]+)"}}}},
		{[]string{"replacepath.path=/x"}, []Middleware{{RewritePath: &RewritePath{Regex: "(?s)^.*$", Replacement: "/x"}}}},
		{[]string{"replacepathregex.regex=^/a/(.*)", "replacepathregex.replacement=/b/$1"}, []Middleware{{RewritePath: &RewritePath{Regex: "^/a/(.*)", Replacement: "/b/$1"}}}},
		{[]string{"redirectscheme.scheme=https", "redirectscheme.port=8443"}, []Middleware{{RedirectScheme: &RedirectScheme{Scheme: "https", Port: "8443"}}}},
		{[]string{"ratelimit.average=100", "ratelimit.burst=50"}, []Middleware{{RateLimit: &RateLimit{Average: 100, Burst: 50, Period: time.Second}}}},
		{[]string{"ratelimit.average=10", "ratelimit.period=1m", "ratelimit.sourcecriterion.requestheadername=X-User"}, []Middleware{{RateLimit: &RateLimit{Average: 10, Burst: 1, Period: time.Minute, By: ClientKey{Header: "X-User"}}}}},
		{[]string{"ipwhitelist.sourcerange=127.0.0.1/32, 10.1.2.3/8"}, []Middleware{{AllowFrom: &AllowFrom{
			Ranges: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32"), netip.MustParsePrefix("10.0.0.0/8")},
		}}}},
		{[]string{"ipallowlist.sourcerange=10.0.0.0/8", "ipallowlist.rejectstatuscode=404"}, []Middleware{{AllowFrom: &AllowFrom{Ranges: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}, Status: 404}}}},
		{[]string{"buffering.maxrequestbodybytes=2000000"}, []Middleware{{MaxBody: 2000000}}},
		{[]string{"encodedcharacters.allowencodedslash=true", "encodedcharacters.allowencodedpercent=true", "encodedcharacters.allowencodedhash=true", "encodedcharacters.allowencodedsemicolon=true"}, []Middleware{{RefuseEscapes: []string{"%5C", "%00", "%3F"}}}},
		{[]string{"contenttype=true"}, []Middleware{{DetectType: true}}},
		{[]string{"contenttype.autodetect=false"}, nil},
		{[]string{"headers.stsseconds=1", "headers.forcestsheader=true"}, []Middleware{{Headers: &Headers{Request: map[string]string{}, Response: map[string]string{"Strict-Transport-Security": "max-age=1"}, ForceSTS: true}}}},
		{[]string{"compress.excludedcontenttypes=text/event-stream"}, []Middleware{{Compress: &Compress{Except: []string{"text/event-stream"}}}}},
		{
			[]string{"basicauth.users=ann:$apr1$H6uskkkW$IgXLP6ewTrSuBkTrqE8wj/,bob:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=", "basicauth.realm=Staff", "basicauth.removeheader=true", "basicauth.headerfield=X-User"},
			[]Middleware{{BasicAuth: &BasicAuth{Users: map[string]string{"ann": "$apr1$H6uskkkW$IgXLP6ewTrSuBkTrqE8wj/", "bob": "{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g="}, Realm: "Staff", Remove: true, HeaderField: "X-User"}}},
		},
		{
			[]string{
				"headers.stsseconds=31536000", "headers.stsincludesubdomains=true", "headers.stspreload=true", "headers.framedeny=true", "headers.contenttypenosniff=true",
				"headers.browserxssfilter=true", "headers.referrerpolicy=same-origin", "headers.permissionspolicy=camera=()", "headers.sslredirect=true",
				"headers.customrequestheaders.X-Forwarded-Proto=https", "headers.customresponseheaders.Server=", "headers.customframeoptionsvalue=SAMEORIGIN",
			},
			[]Middleware{
				{RedirectScheme: &RedirectScheme{Scheme: "https", Permanent: true}},
				{Headers: &Headers{Request: map[string]string{"X-Forwarded-Proto": "https"}, Response: map[string]string{
					"Strict-Transport-Security": "max-age=31536000; includeSubDomains; preload", "X-Frame-Options": "SAMEORIGIN", "X-Content-Type-Options": "nosniff",
					"X-XSS-Protection": "1; mode=block", "Referrer-Policy": "same-origin", "Permissions-Policy": "camera=()", "Server": "",
				}}},
			},
		},
		{
			[]string{"headers.accesscontrolallowmethods=GET,OPTIONS", "headers.accesscontrolalloworiginlist=https://a.example", "headers.accesscontrolmaxage=100", "headers.addvaryheader=true"},
			[]Middleware{{Headers: &Headers{Request: map[string]string{}, Response: map[string]string{}, CORS: &CORS{Origins: []string{"https://a.example"}, Methods: []string{"GET", "OPTIONS"}, MaxAge: 100 * time.Second}}}},
		},
	} {
		list := []string{"traefik.http.routers.x.rule=Host(`a`)", "traefik.http.routers.x.middlewares=m"}
		for _, l := range test.labels {
			list = append(list, "traefik.http.middlewares.m."+l)
		}
		for i := range test.want {
			test.want[i].Name = "m"
		}
		routes := compile(t, service("x", list...)).Routes()
		if len(routes) != 1 {
			t.Errorf("%q: %d routes", test.labels, len(routes))
			continue
		}
		if d := cmp.Diff(test.want, routes[0].Middleware, cmp.Comparer(func(a, b netip.Prefix) bool { return a == b })); d != "" {
			t.Errorf("%q: %s", test.labels, d)
		}
	}
}

// TestTargets checks the settings of Traefik's services.
func TestTargets(t *testing.T) {
	const lb = "traefik.http.services.x.loadbalancer."
	r := compile(t, service("x", "traefik.http.routers.x.rule=Host(`a`)", lb+"server.url=http://localhost:81", lb+"passhostheader=false",
		lb+"sticky.cookie=true", lb+"sticky.cookie.httponly=true", lb+"sticky.cookie.samesite=Strict", lb+"responseforwarding.flushinterval=1ms", lb+"serverstransport=t@file",
		lb+"healthcheck.path=/up", lb+"healthcheck.interval=10", lb+"healthcheck.timeout=3s", lb+"healthcheck.port=82", lb+"healthcheck.status=204",
		lb+"healthcheck.unhealthyinterval=2s", lb+"healthcheck.scheme=https", lb+"healthcheck.headers.x-check=1", lb+"healthcheck.mode=http")).Routes()[0]
	want := Route{
		Service: "id-x", Name: "x", Rule: "Host(`a`)", Priority: 9, Plain: true, Secure: true, Port: 81, Scheme: HTTP,
		Sticky: &Cookie{Name: "shoal_x", HTTPOnly: true, SameSite: "strict"},
		Health: &Health{Path: "/up", Method: "GET", Port: 82, Interval: 10 * time.Second, Timeout: 3 * time.Second, Status: 204, Redirects: true, SickInterval: 2 * time.Second, Scheme: HTTPS, Headers: map[string]string{"X-Check": "1"}},
	}
	if d := cmp.Diff(want, *r, exported()); d != "" {
		t.Error(d)
	}
}

// TestAcrossServices checks routers that refer to middlewares and Traefik services that other services define.
func TestAcrossServices(t *testing.T) {
	app := service("app", "traefik.http.routers.app.rule=Host(`a`)", "traefik.http.routers.app.middlewares=auth@swarm")
	table, problems := Compile([]Service{app})
	if len(table.Routes()) > 0 || len(problems) != 1 || !problems[0].Ignored || !strings.Contains(problems[0].Text, "is inactive until") {
		t.Errorf("without the middleware: %d routes, %v", len(table.Routes()), problems)
	}
	proxy := service("proxy", "traefik.http.middlewares.auth.basicauth.users=ann:"+hash, "traefik.http.routers.old.rule=Host(`b`)", "traefik.http.routers.old.service=app")
	table = compile(t, app, proxy)
	if r := table.Find(request("http://a/"), true); r == nil || len(r.Middleware) != 1 || r.Middleware[0].BasicAuth == nil {
		t.Errorf("%+v has not the other service's middleware", r)
	}
	if r := table.Find(request("http://b/"), true); r == nil || r.Service != "id-app" {
		t.Errorf("%+v does not lead to the other service", r)
	}
}

// TestClash checks that a router gets neither middleware if two different middlewares have the name that it
// refers to.
func TestClash(t *testing.T) {
	const users, allow = "traefik.http.middlewares.auth.basicauth.users=ann:", "traefik.http.middlewares.auth.ipallowlist.sourcerange=0.0.0.0/0"
	app := service("app", "traefik.http.routers.app.rule=Host(`a`)", "traefik.http.routers.app.middlewares=auth")
	compile(t, app, service("x", users+hash), service("y", users+hash))
	compile(t, service("x", users+hash), service("y", allow))
	table, problems := Compile([]Service{app, service("x", users+hash), service("y", allow)})
	var services string
	for _, p := range problems {
		services += p.Service + " "
	}
	if len(table.Routes()) > 0 || services != "app x y " {
		t.Errorf("%d routes, %v", len(table.Routes()), problems)
	}
}

// TestTraefikMistakes checks the messages for invalid Traefik labels, and whether the service can still be deployed.
func TestTraefikMistakes(t *testing.T) {
	const router, middleware = "traefik.http.routers.x.", "traefik.http.middlewares.m."
	for _, test := range []struct {
		labels  string // separated by spaces
		want    string
		ignored bool
		routes  int
	}{
		{router + "rule=Host(a.example)", "write Host(`a.example`)", false, 0},
		{router + "rule=Host(`a`) " + router + "entrypoint=web", "did you mean " + router + "entrypoints?", true, 1},
		{router + "rule=Host(`a`) " + router + "entrypoints=metrics", "no entry point metrics", false, 0},
		{router + "rule=Host(`a`) " + router + "entrypoints=web,metrics", "no entry point metrics", true, 1},
		{router + "rule=Host(`a`) " + router + "service=api@internal", "internal part of Traefik", true, 0},
		{router + "rule=Host(`a`) " + router + "middlewares=m@file", "not defined by labels", false, 0},
		{router + "rule=Host(`a`) " + router + "middlewares=m " + middleware + "forwardauth.address=auth:9091", "use a URL such as http://authelia", false, 0},
		{router + "rule=Host(`a`) " + middleware + "forwardauth.address=auth:9091", "use a URL such as http://authelia", true, 1},
		{router + "rule=Host(`a`) " + router + "middlewares=m " + middleware + "basicauth.usersfile=/x", "not read", false, 0},
		{router + "rule=Host(`a`) " + router + "middlewares=m " + middleware + "basicauth.users=ann:" + hash + " " + middleware + "basicauth.later.thing=1", "is ignored", true, 1},
		{router + "rule=Host(`a`) " + router + "middlewares=m " + middleware + "forwardauth.address=http://a.example " + middleware + "forwardauth.maxresponsebodysize=10", "not limited", true, 1},
		{router + "rule=Host(`a`) " + router + "middlewares=m " + middleware + "forwardauth.address=https://a.example " + middleware + "forwardauth.tls.ca=/ca.pem", "put the PEM certificate itself", true, 1},
		{router + "rule=Host(`a`) " + router + "middlewares=m " + middleware + "forwardauth.address=http://a.example " + middleware + "forwardauth.authresponseheader=X-User", "did you mean " + middleware + "forwardauth.authresponseheaders?", false, 0},
		{router + "rule=Host(`a`) " + router + "middlewares=m " + middleware + "ipallowlist.sourcerange=10.0.0.0/8 " + middleware + "ipallowlist.rejectstatuscode=999", "refused clients get 403", true, 1},
		{router + "rule=Host(`a`) " + router + "middlewares=m " + middleware + "passtlsclientcert.pem=true", "is ignored", true, 1},
		{router + "rule=Host(`a`) traefik.http.newthings.x.y=1", "only routers, services and middlewares", true, 1},
		{router + "rule=Host(`a`) " + router + "middlewares=m " + middleware + "basicauth.users=ann:.x/y", "htpasswd -nB ann", false, 0},
		{router + "rule=Host(`a`) " + router + "middlewares=m " + middleware + "retry.attempts=3", "is ignored", true, 1},
		{router + "rule=Host(`a`) " + router + "middlewares=m " + middleware + "ipallowlist.sourcerange=all", "address or subnet", false, 0},
		{router + "rule=Host(`a`) " + router + "middleware=m " + middleware + "basicauth.users=ann:" + hash, "did you mean " + router + "middlewares?", false, 0},
		{router + "rule=Host(`a`) " + router + "middlewares=m " + middleware + "chain.middleware=auth", "did you mean " + middleware + "chain.middlewares?", false, 0},
		{router + "rule=Host(`a`) " + router + "tls.options=mtls@file", "certificates", false, 0},
		{router + "rule=Host(`a`) " + router + "service=other traefik.http.services.z.loadbalancer.server.port=80", router + "service=z", true, 0},
		{router + "rule=Host(`a`) traefik.http.services.x.loadbalancer.server.port=http", "is not a valid port", false, 0},
		{router + "rule=Host(`a`) traefik.http.services.x.loadbalancer.server.url=http://10.0.0.1", "server.port", false, 0},
		{router + "rule=Host(`a`) traefik.http.service.x.loadbalancer.server.port=80", "did you mean traefik.http.services?", false, 0},
		{"traefik.tcp.routers.db.rule=HostSNI(`*`) traefik.tcp.services.db.loadbalancer.server.port=5432", "--publish 5432:5432/tcp", true, 0},
		{"traefik.enable=true traefik.tcp.routers.db.rule=HostSNI(`*`) traefik.tcp.services.db.loadbalancer.server.port=5432", "--publish 5432:5432/tcp", true, 0},
		{"traefik.enable=true traefik.udp.services.dns.loadbalancer.server.port=53", "--publish 53:53/udp", true, 0},
		{"traefik.frontend.rule=Host:a.example", router[:len(router)-2] + "app.rule=Host(`a.example`)", false, 0},
		{"traefik.frontend.rule=Host:a.example,b.example;PathPrefix:/x", "=(Host(`a.example`) || Host(`b.example`)) && PathPrefix(`/x`)", false, 0},
		{router + "rule=Host(`a`) " + router + "tls.certresolvr=le", "did you mean " + router + "tls.certresolver?", true, 1},
		{router + "rule=Host(`a`) " + router + "middlewares=m " + middleware + "basicauth.user=ann:x", "did you mean " + middleware + "basicauth.users?", false, 0},
		{"traefik.port=80 " + router + "rule=Host(`a`)", "Traefik 1", true, 1},
		{"traefik.enable=true", "matches only requests for the host my-app", true, 1},
		{"traefik.enable=yes " + router + "rule=Host(`a`)", "neither true nor false", false, 0},
	} {
		table, problems := Compile([]Service{service("my_app", strings.Fields(test.labels)...)})
		if len(problems) != 1 || problems[0].Ignored != test.ignored || !strings.Contains(problems[0].Text, test.want) || len(table.Routes()) != test.routes {
			t.Errorf("%s: %d routes, %+v, want %d, %q, ignored: %v", test.labels, len(table.Routes()), problems, test.routes, test.want, test.ignored)
		}
	}
}

// TestOtherProtocols checks that a service only gets a default HTTP router, named after the service, if not
// all of its Traefik labels are about TCP or UDP.
func TestOtherProtocols(t *testing.T) {
	for more, want := range map[string]int{"traefik.http.services.x.loadbalancer.server.port=80": 1, "traefik.http.middlewares.m.compress=true": 1, "traefik.docker.network=x": 0} {
		table, _ := Compile([]Service{service("my_app", "traefik.enable=true", "traefik.tcp.routers.db.rule=HostSNI(`*`)", more)})
		if len(table.Routes()) != want {
			t.Errorf("%s: %d routes, want %d", more, len(table.Routes()), want)
		}
	}
}

func TestRouted(t *testing.T) {
	for _, test := range []struct {
		label string
		want  bool
	}{
		{"shoal.http=a.example", true},
		{"shoal.httpx=a", false},
		{"traefik.enable=true", true},
		{"traefik.enable=false", false},
		{"traefik.http.routers.x.rule=x", true},
		{"TRAEFIK.http.routers.x.rule=x", true},
		{"com.example=x", false},
		{"traefik.docker.network=x", false},
	} {
		if got := Routed(labels(test.label)); got != test.want {
			t.Errorf("%s: %v, want %v", test.label, got, test.want)
		}
	}
	if Routed(labels("traefik.enable=false", "traefik.http.routers.x.rule=x")) {
		t.Error("a service that is not enabled has routes")
	}
}
