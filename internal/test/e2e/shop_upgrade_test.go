package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

// earlierShops has the commit of each release that has examples/shop.
var earlierShops = []string{"1ebd528", "4af6d0c", "55738a48"}

// TestShopUpgrades deploys today's examples/shop over the shop of each earlier release.
func TestShopUpgrades(t *testing.T) {
	if os.Getenv("SHOAL_ALL_PROJECTS") == "" {
		t.Skip("runs for minutes: make test-projects")
	}
	h := swarmOf(t, 1, 0, testbed.WithoutImages()).Host(0)
	importPublicImages(t, h)
	for _, commit := range earlierShops {
		t.Run(commit, func(t *testing.T) { upgradeShop(t, h, commit) })
	}
}

func upgradeShop(t *testing.T, h *testbed.Host, commit string) {
	const curl = "curl -sk --connect-to ::h1 "
	folder := testbed.NewProject(t, h, "shop")
	placeOrder := func() testbed.Result { return folder.Shell(curl + "--data card 'https://shop.test/?order'") }
	archive, err := exec.Command("git", "-C", checkout(t), "archive", commit+":examples/shop").Output()
	testenv.Need(t, testenv.Available("git and a full clone with commit "+commit, err))
	folder.Write("old.tar", string(archive))
	folder.Write("db_password.txt", "example")
	testbed.Must(t, folder.Shell("tar -xf old.tar && shoal env set DB_PASSWORD=example && shoal up"))
	defer func() { testbed.Must(t, folder.Shoal("down", "--volumes")) }()
	shown(t, placeOrder, "Placed order 1")

	testbed.Must(t, folder.Shell("rm -r ./*"))
	if err := os.CopyFS(folder.Path("."), os.DirFS(filepath.Join(examplesDir, "shop"))); err != nil {
		t.Fatal(err)
	}
	testbed.Must(t, folder.Shoal("up"))
	contains(t, testbed.Must(t, placeOrder()), "Placed order 2")

	t.Log("the worker ships an order without an upload, such as one that the old version took during the update")
	const waitingOrder = "INSERT INTO orders DEFAULT VALUES"
	testbed.Must(t, folder.Shell(fmt.Sprintf("shoal exec shop_web.1 -- psql -c %q", waitingOrder)))
	shown(t, func() testbed.Result { return folder.Shell(curl + "https://shop.test") }, "Orders shipped: 3")

	t.Log("the health check notices code that does not fit the database")
	web, err := os.ReadFile(folder.Path("app/web"))
	if err != nil {
		t.Fatal(err)
	}
	folder.WriteMode("app/web", strings.Replace(string(web), "orders (upload)", "orders (picture)", 1), 0o755)
	folder.Write("compose.override.yaml", "services: {web: {healthcheck: {start_period: 1s, interval: 1s}}}")
	refused(t, folder.Shoal("up"), "health check", `column "picture"`, "was rolled back")
	contains(t, testbed.Must(t, placeOrder()), "Placed order 4")
}
