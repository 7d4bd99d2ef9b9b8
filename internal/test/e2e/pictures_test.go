package e2e

import (
	"fmt"
	"html"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestReadmePictures takes the README's pictures of examples/shop on three hosts, and writes them to SHOAL_PICTURES.
func TestReadmePictures(t *testing.T) {
	dir := os.Getenv("SHOAL_PICTURES")
	if dir == "" {
		t.Skip("writes the README's pictures: make screenshots")
	}
	bed := swarmOf(t, 3, 0, testbed.WithoutImages())
	importPublicImages(t, bed.Hosts()...)
	folder := exampleProject(t, bed.Host(0), "shop")
	testbed.Must(t, folder.Shell("shoal env set --generate DB_PASSWORD HA=true"))
	screen := remainingLines(t, testbed.Must(t, folder.Shell(upInTerminal)))
	if err := os.WriteFile(filepath.Join(dir, "up.svg"), []byte(terminalPicture("shoal up", screen)), 0o644); err != nil {
		t.Fatal(err)
	}

	testbed.Must(t, folder.Shell("sed -i s/Hello/Welcome/ app/web && shoal up"))
	testbed.Must(t, folder.Shell(tutorialBucket(t, bed).exports()+`shoal backup save --all --every 1d "$TARGET" && shoal backup verify`))
	v := newViewer(t)
	v.connect(bed.Host(0))
	v.open("stacks/shop")
	v.sees("shop.test", "shop_data")
	png, err := chromedp.Run(v.tab, chromedp.CaptureScreenshot())
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, "project.png"), png, 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// terminalPicture draws a command and its output as SVG.
func terminalPicture(command string, lines []string) string {
	const width, lineHeight = 720, 19
	height := (len(lines) + 2) * lineHeight
	var svg strings.Builder
	fmt.Fprintf(&svg, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %[1]d %[2]d" width="%[1]d" role="img"
  font-family="ui-monospace, Menlo, Consolas, monospace" font-size="14" fill="#e6edf3">
  <title>The output of %[3]s</title>
  <rect width="%[1]d" height="%[2]d" rx="8" fill="#161b22"/>
`, width, height, command)
	for i, line := range append([]string{"$ " + command}, lines...) {
		fmt.Fprintf(&svg, `  <text x="14" y="%d" xml:space="preserve">%s</text>`+"\n", (i+1)*lineHeight+4, html.EscapeString(line))
	}
	return svg.String() + "</svg>\n"
}
