package httpapi

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

// chown gives a path and everything below it to a user and to the group with the same number.
func (u projectUser) chown(name string, id int) {
	u.Helper()
	if os.Getuid() != 0 {
		u.Skip("only root can give files to other users")
	}
	err := filepath.WalkDir(filepath.Join(u.root, name), func(path string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return os.Lchown(path, id, id)
	})
	if err != nil {
		u.Fatal(err)
	}
}

func (u projectUser) chmod(name string, mode fs.FileMode) {
	u.Helper()
	if err := os.Chmod(filepath.Join(u.root, name), mode); err != nil {
		u.Fatal(err)
	}
}

func TestCheckoutOfAnotherUser(t *testing.T) {
	const file, dir = "./conf/a:/a:ro", "./conf:/conf:ro"
	for name, tt := range map[string]struct {
		mount         string
		first, second fs.FileMode
		// firstOwner and secondOwner own the file instead of the owner of the checkout, if they are set.
		firstOwner, secondOwner int
		want                    string
	}{
		"a file":                     {mount: file, first: 0o644, second: 0o644},
		"a directory":                {mount: dir, first: 0o644, second: 0o644},
		"a wider umask":              {mount: dir, first: 0o644, second: 0o664},
		"the same chown":             {mount: dir, first: 0o600, second: 0o600, firstOwner: 999, secondOwner: 999},
		"a file that all may write":  {mount: "./conf/a:/a", first: 0o666, second: 0o666},
		"a private file":             {mount: dir, first: 0o600, second: 0o600, want: "owner changed"},
		"a writable file":            {mount: "./conf/a:/a", first: 0o644, second: 0o644, want: "owner changed"},
		"a chown":                    {mount: dir, first: 0o644, second: 0o644, secondOwner: 999, want: "owner changed"},
		"a chown that is undone":     {mount: file, first: 0o600, second: 0o600, firstOwner: 999, want: "owner changed"},
		"a removed write permission": {mount: file, first: 0o666, second: 0o644, want: "mode changed"},
		"a new execute bit":          {mount: file, first: 0o644, second: 0o755, want: "mode changed"},
		"a file that turns private":  {mount: file, first: 0o644, second: 0o600, want: "owner and mode changed"},
	} {
		t.Run(name, func(t *testing.T) {
			u := newProjectUser(t, map[string]string{"shop/conf/a": "one", "shop/conf/sub/b": "b", "shop/compose.yaml": mountingProject(tt.mount)})
			u.chmod("shop/conf", 0o755)
			u.chmod("shop/conf/sub", 0o755)
			u.chmod("shop/conf/sub/b", 0o644)
			checkOut := func(user int, mode fs.FileMode, owner int) {
				u.chown("shop", user)
				u.chmod("shop/conf/a", mode)
				if owner != 0 {
					u.chown("shop/conf/a", owner)
				}
			}
			deploy := func() string {
				u.run("shop", "up --pull never", 0)
				return u.spec("shop_web").TaskTemplate.ContainerSpec.Secrets[0].SecretID
			}
			checkOut(1000, tt.first, tt.firstOwner)
			first := deploy()
			checkOut(1001, tt.second, tt.secondOwner)
			if tt.want == "" {
				u.run("shop", "up --pull never --dry-run", 0, "= service shop_web", "!replaced")
			} else {
				u.run("shop", "up --pull never --dry-run", 0, "  "+tt.want+", used by shop_web", "!content changed", "!= service shop_web")
			}
			if isKept := deploy() == first; isKept != (tt.want == "") {
				t.Errorf("the deployed files are kept: %t", isKept)
			}
			u.write("shop/conf/a", "two")
			u.run("shop", "up --pull never --dry-run", 0, "content changed, used by shop_web", "!= service shop_web")
		})
	}
}

func TestForceRecreateSendsTheOwner(t *testing.T) {
	u := newProjectUser(t, map[string]string{"shop/conf/a": "one", "shop/compose.yaml": mountingProject("./conf/a:/a:ro")})
	u.chmod("shop/conf/a", 0o644)
	deploy := func(owner int, flags string) string {
		u.chown("shop", owner)
		u.run("shop", "up --pull never"+flags, 0)
		return u.spec("shop_web").TaskTemplate.ContainerSpec.Secrets[0].SecretID
	}
	first := deploy(1000, "")
	if deploy(0, "") != first {
		t.Error("another owner of the checkout has replaced the files")
	}
	if deploy(0, " --force-recreate") == first {
		t.Error("--force-recreate has kept the files of the former owner")
	}
}

func TestSecretsAndConfigsOfAnotherUser(t *testing.T) {
	u := newProjectUser(t, map[string]string{
		"shop/key":  "key",
		"shop/site": "site",
		"shop/compose.yaml": `{services: {web: {image: "app:1", user: "1000", secrets: [key], configs: [site], ` + idle + `}},
secrets: {key: {file: key}}, configs: {site: {file: site}}}`,
	})
	for _, mode := range []fs.FileMode{0o644, 0o600} {
		u.chmod("shop/key", mode)
		u.chmod("shop/site", mode)
		u.chown("shop", 1000)
		u.run("shop", "up --pull never", 0)
		u.chown("shop", 1001)
		u.run("shop", "up --pull never --dry-run", 0, "= service shop_web", "!replaced")
	}
	u.write("shop/site", "edited")
	u.run("shop", "up --pull never --dry-run", 0, "content changed", "!= service shop_web")
}
