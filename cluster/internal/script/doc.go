// Package script finds and runs the short programs that an operator provides, such as spark-env.sh and resource
// discovery scripts, with limits on their time and output. It exists only on Unix systems.
package script
