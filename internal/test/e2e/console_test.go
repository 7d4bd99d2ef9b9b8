package e2e

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/shoal-cluster/shoal/internal/test/chromium"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

// viewer simulates a user who views a cluster's web console in a browser, through "shoal ui".
type viewer struct {
	t    *testing.T
	tab  context.Context
	base string
}

// newViewer starts a browser.
func newViewer(t *testing.T, options ...chromedp.ExecAllocatorOption) *viewer {
	t.Helper()
	testenv.Need(t, testenv.Programs("chromium"))
	tab, end, err := chromium.Start(t.Context(), options...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(end)
	return &viewer{t: t, tab: tab}
}

// connect opens the web console of a host. flags are additional command line flags, such as a token.
func (v *viewer) connect(h *testbed.Host, flags ...string) {
	t := v.t
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	args := append([]string{"--host", "unix://" + h.Socket()}, flags...)
	cmd := exec.CommandContext(ctx, h.ShoalBinary(), append(args, "ui", "--no-open")...)
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cancel()
		_ = cmd.Wait() // The error only says that the process was killed.
	})
	address := ""
	for in := bufio.NewScanner(out); address == "" && in.Scan(); {
		if text := strings.TrimSpace(in.Text()); strings.HasPrefix(text, "http://") {
			address = text
		}
	}
	v.base, _, _ = strings.Cut(address, "?")
	v.do(chromium.Desktop.Set, chromedp.Navigate(address))
}

// do runs browser actions, and fails the test if an action fails.
func (v *viewer) do(first func(context.Context) error, more ...chromedp.Action[chromedp.Void]) {
	v.t.Helper()
	ctx, cancel := context.WithTimeout(v.tab, patience)
	defer cancel()
	if first != nil {
		if err := first(ctx); err != nil {
			v.t.Fatal(err)
		}
	}
	if err := chromedp.Do(ctx, more...); err != nil {
		v.t.Fatalf("%v; the page shows:\n%s", err, v.text())
	}
}

func (v *viewer) open(page string) { v.t.Helper(); v.do(nil, chromedp.Navigate(v.base+page)) }

// leave closes the current page. A page reloads itself when its object is removed, which would cancel a navigation.
func (v *viewer) leave() {
	v.t.Helper()
	v.do(nil, chromedp.Navigate("about:blank"))
}

// click clicks on an element by its selector instead of its screen position, because the page may change just
// before a pointer click arrives.
func (v *viewer) click(selector string) {
	v.t.Helper()
	v.do(nil, chromium.Click(selector))
}

// text returns the visible text of the page.
func (v *viewer) text() string {
	text, err := chromedp.Run(v.tab, chromedp.Evaluate[string]("document.body.innerText"))
	if err != nil {
		return err.Error()
	}
	return text
}

// sees waits until the page shows the given words, without reloading the page.
func (v *viewer) sees(words ...string) {
	v.t.Helper()
	testbed.Eventually(v.t, patience, func() error {
		if gone := missing(v.text(), words...); gone != "" {
			return fmt.Errorf("the page does not show %q:\n%s", gone, v.text())
		}
		return nil
	})
}

// usable checks the accessibility of the current page in both the light and the dark color scheme.
func (v *viewer) usable(page string) {
	v.t.Helper()
	v.click("body") // This waits until the page and its styles have loaded.
	for _, dark := range []bool{false, true} {
		look := chromium.Desktop
		look.Dark = dark
		v.do(look.Set)
		problems, err := chromium.Audit(v.tab)
		if err != nil || len(problems) > 0 {
			v.t.Errorf("page %q (dark: %v): %v\n%s", page, dark, err, strings.Join(problems, "\n"))
		}
	}
}

// TestConsole manages the cluster through the web console, as a user who does not know the command line would.
func TestConsole(t *testing.T) {
	t.Parallel()
	bed := swarmOf(t, 2, 0)
	h1, h2 := bed.Host(0), bed.Host(1)
	v := newViewer(t)
	v.connect(h1)
	manageService(t, v, h1)
	v.leave()

	// The next steps need the service's port, and show the pages of a worker.
	testbed.Must(t, h1.Shoal("service", "rm", "web"))
	testbed.Must(t, h1.Shoal("node", "demote", h2.Name))
	hasRoles(t, h1, map[string]string{h1.Name: "Ready Leader", h2.Name: "Ready"})
	visitPages(t, v, h1)
	v.leave()
	viewWithToken(t, v, h1)

	testbed.Must(t, h1.Shoal("node", "update", "--availability", "active", h2.Name))
	v.connect(h1)
	followStack(t, v, h1)
	failOverInBrowser(t, v, h1, h2)
}

// manageService scales a service, and rolls back its failed update.
func manageService(t *testing.T, v *viewer, h1 *testbed.Host) {
	v.sees("No services yet", "shoal up")

	create(t, h1, "--name", "web", "--replicas", "2", "--publish", "8080:80", testbed.WebV1)
	v.sees("All services are running", "web", ":8080")
	v.usable("")

	v.click("#stacks a[href='services/web']")
	v.sees("2 of 2 tasks run", "web.1", "web.2", "Revisions")
	v.do(nil, chromium.Fill("input[name=replicas]", "3"))
	v.click("form[action='do/scale'] button")
	v.click("#confirm button")
	v.sees("3 of 3 tasks run", "web.3")

	// Update to an image that does not exist. The page must show the reason for the failure and offer a rollback.
	testbed.Must(t, h1.Shoal("service", "update", "--detach", "--no-resolve-image", "--image", "127.0.0.1:9/web:missing", "web"))
	v.sees("The image is not available", "No such image", "127.0.0.1:9/web:missing")
	v.usable("services/web")
	v.click("#revisions form[action='do/return'] button")
	v.click("#confirm button")
	v.sees("3 of 3 tasks run")
	testbed.Eventually(t, patience, func() error {
		if image := service(t, h1, "web").Spec.TaskTemplate.ContainerSpec.Image; image != testbed.WebV1 {
			return errors.New("the service has " + image)
		}
		return nil
	})
}

// visitPages deploys the stack "shop" from its file, follows its log and drains a node. It also checks the
// accessibility of each page.
func visitPages(t *testing.T, v *viewer, h1 *testbed.Host) {
	v.open("deploy")
	v.do(nil, chromium.Fill("input[name=stack]", "shop"))
	write := func(file string) {
		t.Helper()
		v.do(nil, chromium.Type("textarea", file))
	}
	write("services:\n  web:\n    imagge: " + testbed.WebV1 + "\n")
	v.sees("Line 3", "imagge")
	write("services:\n  web:\n    image: " + testbed.WebV1 + "\n    ports: ['8080:80']\n    deploy: {replicas: 2}\n")
	v.sees("shop_web", "Deploy shop")
	v.usable("deploy")
	v.click("button.go")
	v.sees("shop_web", "healthy")

	v.open("logs?stack=shop")
	v.sees("shop_web.1", "listening on")
	testbed.Must(t, h1.Shoal("service", "create", "--detach", "--no-resolve-image", "--name", "shop_more", "--label", "com.docker.stack.namespace=shop", testbed.WebV1))
	v.sees("shop_more.1")

	v.open("nodes/h2")
	v.click("form[action='do/drain'] button")
	v.click("#confirm button")
	v.sees("drain", "No tasks run on this node")
	for _, page := range []string{"services/shop_web", "logs", "nodes", "nodes/h2", "networks", "routes", "files", "access", "access/log", "join", "deploy?stack=shop", "nothing"} {
		v.open(page)
		v.usable(page)
	}
}

// viewWithToken opens the web console with a token that is limited to the stack "shop", and then removes the token.
func viewWithToken(t *testing.T, v *viewer, h *testbed.Host) {
	create(t, h, "--name", "secret_web", "--label", "com.docker.stack.namespace=secret", testbed.WebV1)
	token := strings.TrimSpace(testbed.Must(t, h.Shoal("token", "create", "--role", "view", "--stack", "shop", "guest")))
	v.connect(h, "--token", token)
	v.sees("shop_web", "guest")
	if strings.Contains(v.text(), "secret_web") {
		t.Errorf("the page shows a service of another stack:\n%s", v.text())
	}
	v.open("services/shop_web")
	v.sees("shop_web.1")
	if strings.Contains(v.text(), "Scale") {
		t.Errorf("the page has buttons that the viewer may not use:\n%s", v.text())
	}
	v.open("services/secret_web")
	v.sees("secret_web not found")
	v.open("")
	v.sees("shop_web")
	create(t, h, "--name", "shop_api", "--label", "com.docker.stack.namespace=shop", testbed.WebV1)
	v.sees("shop_api") // This proves that the page's event stream is open.
	testbed.Must(t, h.Shoal("token", "rm", "guest"))
	v.sees("token guest was removed")

	// A browser tab that becomes visible again opens a new event stream, and shows why the stream was rejected.
	const showAgain = `document.querySelector("#offline").textContent = ""; document.dispatchEvent(new Event("visibilitychange"))`
	if _, err := chromedp.Run(v.tab, chromedp.Evaluate[bool](showAgain)); err != nil {
		t.Fatal(err)
	}
	v.sees("no such token: the token was removed")
}
