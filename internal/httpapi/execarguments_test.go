package httpapi

import (
	"errors"
	"io"
	"net/http"
	"path"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestViewSeesNoExecArguments(t *testing.T) {
	t.Parallel()
	answers := map[string]string{
		"events": `{"Type":"container","status":"exec_start: mysql -phunter2","Action":"exec_start: mysql -phunter2","timeNano":1500000000}`,
		"json":   `{"ID":"e1","ProcessConfig":{"entrypoint":"mysql","arguments":["-phunter2"]},"State":{"Pid":5}}`,
		"top":    `{"Titles":["PID","PPID","CMD"],"Processes":[["3","5","worker --own"],["5","4","server --own"],["7","4","mysql -phunter2"]]}`,
	}
	engine := newFakeEngine(t, "1.50", "1.24", func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, answers[path.Base(r.URL.Path)]+"\n") // The client checks the response.
	})
	w := newWorld(t)
	base := serve(t, w.on(w.node, engine.host))
	for role, sees := range map[string]bool{"view": false, "deploy": false, "admin": true} {
		token := w.token(api.TokenRequest{Name: "watcher-" + role, Role: role})
		for _, target := range []string{"/events?since=1&until=2", "/exec/e1/json", "/v1.41/containers/db/top"} {
			request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, base+target, nil)
			if err != nil {
				t.Fatal(err)
			}
			request.Header.Set("Authorization", "Bearer "+token)
			response, err := http.DefaultClient.Do(request)
			if err != nil {
				t.Fatal(err)
			}
			body, err := io.ReadAll(response.Body)
			if err := errors.Join(err, response.Body.Close()); err != nil {
				t.Fatal(err)
			}
			if text := string(body); !strings.Contains(text, "mysql") || strings.Contains(text, "hunter2") != sees {
				t.Errorf("%s with the role %s: %s", target, role, text)
			}
			own := map[string]int{"view": 0, "deploy": 2, "admin": 2}[role]
			if path.Base(target) == "top" && strings.Count(string(body), "--own") != own {
				t.Errorf("the role %s should see the arguments of %d of the container's own processes: %s", role, own, body)
			}
		}
	}
}
