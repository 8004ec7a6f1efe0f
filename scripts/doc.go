// Package scripts tests the shell scripts in this directory. Stand-ins replace Go, Python and Java, so the tests need
// no Spark and no network.
package scripts
