package route

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestConflict(t *testing.T) {
	services := []Service{
		service("b", "traefik.http.routers.b.rule=Host(`app.example.com`)"),
		service("a", "shoal.http=app.example.com,a.example.com"),
		service("c", "shoal.http=c.example.com,app.example.com"),
	}
	for range 3 {
		table, problems := Compile(services)
		if r := table.Find(request("http://app.example.com/"), true); r == nil || r.Service != "id-a" {
			t.Errorf("%+v answers, want the first service by name", r)
		}
		if r := table.Find(request("http://c.example.com/"), true); r == nil || r.Service != "id-c" {
			t.Error("a service with a conflict lost its other host")
		}
		var named []string
		for _, p := range problems {
			named = append(named, p.Service+" "+p.Text[:len("service x")]+" "+p.Label)
			if p.Ignored {
				t.Errorf("%s is ignored", p)
			}
		}
		want := []string{"a service b shoal.http", "a service c shoal.http", "b service a traefik.http.routers.b.rule", "c service a shoal.http"}
		if !slices.Equal(named, want) {
			t.Errorf("%q, want %q", named, want)
		}
		services = append(services[1:], services[0])
	}
}

// TestRedirect checks that HTTP requests for a domain that has HTTPS are redirected to HTTPS, even if a
// wildcard route serves plain HTTP.
func TestRedirect(t *testing.T) {
	table := compile(t, service("wild", "shoal.http=*.example.com", "shoal.http.tls=off"), service("app", "shoal.http=app.example.com"))
	if r := request("http://app.example.com/"); table.Find(r, false) != nil || !table.Redirects(r) {
		t.Error("a service with HTTPS is not what its name leads to")
	}
	if r := request("http://b.example.com/"); table.Find(r, false) == nil {
		t.Error("the wildcard has no route")
	}
}

func TestOrder(t *testing.T) {
	table := compile(t,
		service("any", "traefik.http.routers.any.rule=PathPrefix(`/`)", "traefik.http.routers.any.priority=1"),
		service("wild", "shoal.http=*.example.com/long/path"),
		service("exact", "shoal.http=a.example.com"),
		service("api", "shoal.http=a.example.com/api"),
		service("first", "traefik.http.routers.first.rule=HostRegexp(`.+`) && Path(`/first`)", "traefik.http.routers.first.priority=1000"),
	)
	for url, want := range map[string]string{
		"http://a.example.com/long/path": "exact",
		"http://b.example.com/long/path": "wild",
		"http://a.example.com/api/x":     "api",
		"http://a.example.com/first":     "first",
		"http://other/":                  "any",
	} {
		if r := table.Find(request(url), true); r == nil || r.Service != "id-"+want {
			t.Errorf("%s: %+v, want %s", url, r, want)
		}
	}
}

// TestCompiler checks that a Compiler reuses the routes of unchanged services, and detects every change.
func TestCompiler(t *testing.T) {
	c := NewCompiler()
	a, b := service("a", "shoal.http=a.example.com"), service("b", "shoal.http=b.example.com")
	first, _ := c.Compile([]Service{a, b})
	b.Labels["shoal.http"] = "c.example.com" // the label is changed in place
	second, _ := c.Compile([]Service{b, a})
	if q := request("http://a.example.com/"); first.Find(q, true) != second.Find(q, true) {
		t.Error("the route of an unchanged service is another object")
	}
	if second.Find(request("http://b.example.com/"), true) != nil || second.Find(request("http://c.example.com/"), true) == nil {
		t.Error("a changed label has no effect")
	}
}

// TestAnyLabels compiles random labels made from fragments of valid labels. Compiling must not panic or take long.
func TestAnyLabels(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	pieces := strings.Split("traefik|.|http|.|routers|services|middlewares|x|y|rule|service|loadbalancer|server|port|Host(|`|)|,|a.b|&&|!|{|}|:|shoal.http|/|=|tls|domains[0]|main|basicauth|users|$|chain|headers|sticky|cookie|\u212a|İ|\xff| |*|\"|\\|true|8080|HostRegexp(|+|@file|healthcheck|entrypoints|web|enable|ratelimit|average", "|")
	text := func(n int) string {
		var b strings.Builder
		for range random.IntN(n) {
			b.WriteString(pieces[random.IntN(len(pieces))])
		}
		return b.String()
	}
	prefixes := []string{"", "shoal.http", "shoal.http.", "traefik.http.routers.x.", "traefik.http.routers.x.rule", "traefik.http.middlewares.x.", "traefik.http.services.x.loadbalancer.", "traefik."}
	start := time.Now()
	for range 5000 {
		s := Service{ID: "x", Name: text(4), Labels: map[string]string{}}
		for range random.IntN(6) {
			s.Labels[prefixes[random.IntN(len(prefixes))]+text(6)] = text(20)
		}
		table, problems := Compile([]Service{s})
		table.Find(request("http://a.b/x"), true)
		for _, p := range problems {
			if p.Label == "" || p.Text == "" || p.Service != s.Name {
				t.Fatalf("%q: %+v says too little", s.Labels, p)
			}
		}
	}
	if d := time.Since(start); d > 20*time.Second {
		t.Errorf("it took %v", d)
	}
}

// TestChains checks that compiling terminates for middleware chains that contain each other.
func TestChains(t *testing.T) {
	list := []string{"traefik.http.routers.x.rule=Host(`a`)", "traefik.http.routers.x.middlewares=m0"}
	for i := range 40 {
		list = append(list, fmt.Sprintf("traefik.http.middlewares.m%d.chain.middlewares=m%d,m%d", i, (i+1)%40, (i+1)%40))
	}
	table, problems := Compile([]Service{service("x", list...)})
	if len(problems) != 1 || problems[0].Ignored || len(table.Routes()) > 0 {
		t.Errorf("%v", problems)
	}
}

func many(n int) []Service {
	services := make([]Service, n)
	for i := range services {
		services[i] = service(fmt.Sprintf("s%d", i),
			fmt.Sprintf("traefik.http.routers.r%d.rule=Host(`app%d.example.com`)", i, i),
			fmt.Sprintf("traefik.http.routers.r%d.tls.certresolver=le", i),
			fmt.Sprintf("traefik.http.services.r%d.loadbalancer.server.port=8080", i))
	}
	return services
}

func BenchmarkFind(b *testing.B) {
	for _, n := range []int{1, 5000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			table, _ := Compile(many(n))
			r := request(fmt.Sprintf("http://app%d.example.com/path", n/2))
			b.ReportAllocs()
			for b.Loop() {
				if table.Find(r, true) == nil {
					b.Fatal("no route")
				}
			}
		})
	}
}

func BenchmarkCompile(b *testing.B) {
	services := many(5000)
	b.Run("new", func(b *testing.B) {
		for b.Loop() {
			Compile(services)
		}
	})
	b.Run("changed", func(b *testing.B) {
		c := NewCompiler()
		c.Compile(services)
		for i := 0; b.Loop(); i++ {
			services[7] = service("s7", fmt.Sprintf("shoal.http=x%d.example.com", i))
			c.Compile(services)
		}
	})
	// Each service uses a middleware that another service defines.
	b.Run("shared", func(b *testing.B) {
		services := many(5000)
		for i, s := range services {
			s.Labels[fmt.Sprintf("traefik.http.routers.r%d.middlewares", i)] = "gzip"
		}
		services = append(services, service("proxy", "traefik.http.middlewares.gzip.compress=true"))
		c := NewCompiler()
		c.Compile(services)
		for i := 0; b.Loop(); i++ {
			services[7] = service("s7", fmt.Sprintf("shoal.http=x%d.example.com", i))
			c.Compile(services)
		}
	})
}
