// Package upgrade tests an upgrade between two real releases: this source tree, and a next release that is built from
// it by following "Changing the format" in package fsm. It also loads the data that published releases have written.
// It has no code besides its tests.
package upgrade
