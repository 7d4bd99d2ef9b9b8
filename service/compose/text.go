package compose

import "github.com/shoal-cluster/shoal/cluster/lib/userfile"

// Text converts the content of a text file to UTF-8, according to its byte-order mark. A file without a
// byte-order mark must be UTF-8, because other encodings could only be guessed.
func Text(name string, data []byte) ([]byte, error) { return userfile.Text(name, data) }
