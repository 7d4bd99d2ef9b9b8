package chromium

import (
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

// TestAudit checks that the accessibility audit detects the problems that it is meant to find.
func TestAudit(t *testing.T) {
	testenv.Need(t, testenv.Request, testenv.Programs("chromium"))
	ctx, end, err := Start(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer end()
	const page = `data:text/html,<p style="color:%23aaa">pale</p><p style="color:%23333">dark</p><h1>One</h1><h3>Three</h3>` +
		`<button></button><a href="x"><svg role="img"></svg></a><input><i id="a"></i><i id="a"></i><table><tr><td>1</table><p hidden style="color:white">hidden</p>`
	if err := chromedp.Do(ctx, chromedp.Navigate(page)); err != nil {
		t.Fatal(err)
	}
	problems, err := Audit(ctx)
	if err != nil {
		t.Fatal(err)
	}
	all := strings.Join(problems, "\n")
	for _, want := range []string{
		"contrast 2.3", "heading after a gap", "two elements have the ID a", "table without headers", "no language", "no title",
		"a button has no name", "a link has no name", "a textbox has no name",
	} {
		if !strings.Contains(all, want) {
			t.Errorf("not found: %s", want)
		}
	}
	if strings.Contains(all, "dark") || strings.Contains(all, "hidden") {
		t.Errorf("found in good text:\n%s", all)
	}
}
