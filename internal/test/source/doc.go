// Package source has the tests that check shoal's source code as a whole, such as the direction of imports.
package source
