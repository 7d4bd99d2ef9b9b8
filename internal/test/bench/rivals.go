package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// rival is a third-party reverse proxy that shoal is compared with. It reads its configuration from files.
type rival struct {
	name, program string
	port          int
	// files holds the configuration files by name. The placeholders DIR, PORT, TLSPORT, TASK and HOST are
	// filled in, and MORE is replaced by one copy of the more field for each additional route.
	files map[string]string
	more  string
	args  []string
}

// rivals returns the reverse proxies that shoal is compared with. They are configured according to their
// manuals, and write an access log as shoal does.
func rivals() []rival {
	return []rival{
		nginx("nginx", 8091, sixHeaders, ""),
		{"Caddy", "caddy", 8092, map[string]string{"Caddyfile": `
{
  admin off
  auto_https off
  storage file_system DIR/caddy
}
http://HOST:PORT {
  log {
    output file DIR/caddy.log
  }
  reverse_proxy TASK
}
https://:TLSPORT {
  tls DIR/cert.pem DIR/key.pem
  log {
    output file DIR/caddy-tls.log
  }
  reverse_proxy TASK
}
MORE`}, "http://HOST:PORT {\n  reverse_proxy TASK\n}\n", []string{"run", "--config", "DIR/Caddyfile", "--adapter", "caddyfile"}},
		{"Traefik", "traefik", 8093, map[string]string{
			"traefik.yml": `
global: {checkNewVersion: false, sendAnonymousUsage: false}
accessLog: {filePath: DIR/traefik.log, bufferingSize: 1000}
entryPoints:
  web: {address: ":PORT"}
  websecure: {address: ":TLSPORT"}
providers: {file: {filename: DIR/routes.yml}}`,
			"routes.yml": `
http:
  services:
    task: {loadBalancer: {servers: [{url: "http://TASK"}]}}
  routers:
    tls: {rule: "Host(` + "`HOST`" + `)", entryPoints: [websecure], service: task, tls: {}}
    plain: {rule: "Host(` + "`HOST`" + `)", entryPoints: [web], service: task}
MOREtls:
  certificates: [{certFile: DIR/cert.pem, keyFile: DIR/key.pem}]
`,
		}, "    \"HOST\": {rule: \"Host(`HOST`)\", entryPoints: [web], service: task}\n", []string{"--configFile=DIR/traefik.yml"}},
	}
}

// The forwarding headers of nginx. shoal sends the same six, and the task has to parse them on the same processors.
const (
	oneHeader  = "proxy_set_header X-Forwarded-For $remote_addr;"
	sixHeaders = oneHeader + `
  proxy_set_header X-Real-Ip $remote_addr; proxy_set_header X-Forwarded-Proto $scheme;
  proxy_set_header X-Forwarded-Port $server_port; proxy_set_header X-Forwarded-Host $host;
  proxy_set_header Forwarded 'for=$remote_addr;host="$host";proto=$scheme';`
)

// nginxVariants shows how much the comparison depends on the configuration of nginx. By default, nginx writes each
// line of its access log at once, while shoal collects them.
func nginxVariants() []rival {
	return []rival{
		nginx("nginx, one header", 8094, oneHeader, ""),
		nginx("nginx, buffered log", 8095, sixHeaders, "combined buffer=256k flush=200ms"),
	}
}

func nginx(name string, port int, headers, logOptions string) rival {
	return rival{name, "nginx", port, map[string]string{"nginx.conf": `
daemon off; worker_processes auto; pid DIR/nginx.pid; error_log DIR/nginx.err;
events { worker_connections 4096; }
http {
  access_log DIR/nginx.log ` + logOptions + `;
  client_body_temp_path DIR; proxy_temp_path DIR; fastcgi_temp_path DIR; uwsgi_temp_path DIR; scgi_temp_path DIR;
  server_names_hash_max_size 65536; server_names_hash_bucket_size 64;
  keepalive_requests 1000000;
  proxy_http_version 1.1; proxy_set_header Connection ""; proxy_set_header Host $host;
  ` + headers + `
  upstream task { server TASK; keepalive 256; }
  server {
    listen PORT; listen TLSPORT ssl http2; server_name HOST;
    ssl_protocols TLSv1.2 TLSv1.3;
    ssl_certificate DIR/cert.pem; ssl_certificate_key DIR/key.pem; ssl_session_cache shared:SSL:10m;
    location / { proxy_pass http://task; }
  }
MORE}`}, "  server { listen PORT; server_name HOST; location / { proxy_pass http://task; } }\n", []string{"-c", "DIR/nginx.conf"}}
}

// start runs the reverse proxy on a test host until w is closed. hosts lists the domains of its routes.
func (r rival) start(ctx context.Context, on *testbed.Host, dir, task string, hosts []string, w *ways) error {
	var more strings.Builder
	for _, h := range hosts[1:] {
		more.WriteString(strings.ReplaceAll(r.more, "HOST", h))
	}
	fill := strings.NewReplacer("DIR", dir, "TLSPORT", fmt.Sprint(r.port+tlsOffset), "PORT", fmt.Sprint(r.port), "TASK", task, "HOST", hosts[0])
	for name, text := range r.files {
		text = fill.Replace(strings.Replace(text, "MORE", more.String(), 1))
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			return err
		}
	}
	argv := []string{r.program}
	for _, a := range r.args {
		argv = append(argv, fill.Replace(a))
	}
	cmd := on.Command(ctx, argv...)
	cmd.Env = append(cmd.Env, "XDG_CONFIG_HOME="+dir, "XDG_DATA_HOME="+dir) // Caddy would write to the home directory.
	// Linux can share the processors between sessions. shoal's proxy has its own session, apart from the client.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := on.StartOn(cmd); err != nil {
		return err
	}
	w.later(func(context.Context) error {
		_ = cmd.Process.Signal(os.Interrupt)
		_ = cmd.Wait() // The error only says that the process was interrupted.
		return nil
	})
	return nil
}

// is reports whether a process with the given command line belongs to the reverse proxy. nginx runs several
// processes.
func (r rival) is(argv []string) bool { return len(argv) > 0 && strings.HasPrefix(argv[0], r.program) }
