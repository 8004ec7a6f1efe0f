// Package doccheck tests the documentation. It runs the procedures of docs/operations against real masters: on
// simulated machines and, in the part systemd of scripts/test, on Debian with the package. It also checks that links
// resolve and that every alarm and alert is documented.
package doccheck
