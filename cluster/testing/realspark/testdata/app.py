"""A PySpark application that does what the harness tells it over a TCP connection.

Arguments: host:port of the harness, path of the task log. One JSON object per line. Commands: {"cmd": "start"} creates the
SparkContext and answers {"event": "started"}; {"cmd": "run", "first": F, "count": N, "seconds": S} runs one job of N tasks with the
ids F .. F+N-1, each S seconds long, and answers {"event": "ran", "sum": the sum of the squares of the ids};
{"cmd": "shuffle", "count": N} answers like "run" for the ids 0 .. N-1, through a shuffle whose tasks run only the first time;
{"cmd": "step", "job": J} runs the next step of the job J of JOBS, and answers {"event": "ran"} if its result is right;
{"cmd": "finish"} stops the context and answers {"event": "finished"}. Each task appends one line to the task log when it
begins and one when it ends, so that a repeated task shows whatever Spark itself reports.
"""

import itertools
import json
import os
import socket
import sys
import tempfile
import time


def task(task_log, seconds):
    def run(number):
        from pyspark import TaskContext

        context = TaskContext.get()
        # The working directory of a Python worker is <work>/<application>/<executor>.
        where = os.path.relpath(os.getcwd(), os.path.dirname(os.path.dirname(os.getcwd())))

        def note(what):
            entry = {"task": number, "what": what, "executor": where, "attempt": context.attemptNumber()}
            descriptor = os.open(task_log, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o644)
            try:
                os.write(descriptor, (json.dumps(entry) + "\n").encode())
            finally:
                os.close(descriptor)

        note("begin")
        time.sleep(seconds)
        note("end")
        return number * number

    return run


def notebook(sc):
    """Keeps random numbers in a cache, a local checkpoint and shuffle files. Computing them again would change them."""
    cached, checkpoint, mapped = (sc.range(2, numSlices=2).map(lambda _: os.urandom(8)) for _ in range(3))
    checkpoint.localCheckpoint()
    stored = sc.union([cached.cache(), checkpoint, mapped.repartition(2)])
    want = sorted(stored.collect())
    while True:
        yield sorted(stored.collect()), want


def compute(sc):
    count = 20_000_000
    while True:
        yield sc.range(count, numSlices=8).map(lambda n: n * n).sum(), (count - 1) * count * (2 * count - 1) // 6


def batch(sc):
    """The first step writes the shuffle files of a reduceByKey. The second reads them, for over 25 s on two cores."""

    def slowly(number):
        time.sleep(0.25)
        return number

    counts = sc.range(96 * 200, numSlices=96).map(lambda n: (n % 200, 1)).reduceByKey(lambda a, b: a + b, 200).values()
    yield counts.first(), 96
    yield counts.map(slowly).collect(), [96] * 200


def dataframe(sc):
    from pyspark.sql import SparkSession

    cached = SparkSession(sc).range(0, 1000, 1, 8).selectExpr("java_method('java.lang.System', 'nanoTime') t").cache()
    want = cached.selectExpr("sum(hash(t))").first()
    while True:
        yield cached.selectExpr("sum(hash(t))").first(), want


def barrier(sc):
    """Needs four slots at once."""

    def meet(numbers):
        from pyspark import BarrierTaskContext

        BarrierTaskContext.get().barrier()
        return numbers

    while True:
        yield sc.range(4, numSlices=4).barrier().mapPartitions(meet).collect(), [0, 1, 2, 3]


def streams(sc):
    """Two queries count the lines of all files so far. Each step adds a file."""
    from pyspark.sql import SparkSession

    spark, source, names = SparkSession(sc), tempfile.mkdtemp(), ["one", "two"]
    counts = spark.readStream.text(source).groupBy("value").count()
    queries = [counts.writeStream.outputMode("complete").format("memory").queryName(name).start() for name in names]
    for files in itertools.count(1):
        with tempfile.NamedTemporaryFile("w", delete=False) as file:
            file.write("a\nb\na\n")
        os.rename(file.name, os.path.join(source, str(files)))
        for query in queries:
            query.processAllAvailable()
        yield [dict(spark.table(name).collect()) for name in names], [{"a": 2 * files, "b": files}] * 2


def profile(sc):
    """Runs a stage whose executors and tasks have two cores."""
    from pyspark import TaskContext
    from pyspark.resource import ExecutorResourceRequests, ResourceProfileBuilder, TaskResourceRequests

    builder = ResourceProfileBuilder().require(ExecutorResourceRequests().cores(2).memory("600m"))
    resources = builder.require(TaskResourceRequests().cpus(2)).build
    cpus = sc.range(2, numSlices=2).map(lambda _: TaskContext.get().cpus()).withResources(resources)
    while True:
        yield cpus.collect(), [2, 2]


# Each job is a generator that yields the result of a step and the right result.
JOBS = {job.__name__: job for job in (notebook, compute, batch, dataframe, barrier, streams, profile)}


def main():
    host, port = sys.argv[1].rsplit(":", 1)
    task_log = sys.argv[2]
    control = socket.create_connection((host, int(port)))
    lines = control.makefile("r", encoding="utf-8")

    def say(**fields):
        control.sendall((json.dumps(fields) + "\n").encode())

    say(event="hello", pid=os.getpid())
    from pyspark import SparkContext, StorageLevel

    sc = shuffled = job = None
    for line in lines:
        command = json.loads(line)
        if command["cmd"] == "start":
            sc = SparkContext()
            say(event="started", app_id=sc.applicationId, version=sc.version)
        elif command["cmd"] == "run":
            first, count = command["first"], command["count"]
            numbers = sc.parallelize(range(first, first + count), count)
            try:
                results = numbers.map(task(task_log, command["seconds"])).collect()
                say(event="ran", sum=sum(results), count=len(results))
            except Exception as error:
                say(event="failed", message=str(error)[:2000])
        elif command["cmd"] == "shuffle":
            if shuffled is None:
                numbers = sc.parallelize(range(command["count"]), command["count"])
                shuffled = numbers.map(task(task_log, 0)).map(lambda n: (n, n)).partitionBy(1)
            results = shuffled.values().collect()
            say(event="ran", sum=sum(results), count=len(results))
        elif command["cmd"] == "step":
            job = job or JOBS[command["job"]](sc)
            got, want = next(job)
            say(event="ran" if got == want else "failed", message=f"got {got}, want {want}")
        elif command["cmd"] == "cache":
            cached = sc.parallelize(range(command["count"]), command["count"]).map(lambda _: os.urandom(1 << 20))
            say(event="ran", count=cached.persist(StorageLevel.DISK_ONLY).count())
        elif command["cmd"] == "finish":
            break
    if sc is not None:
        sc.stop()
    say(event="finished")
    control.close()


if __name__ == "__main__":
    sys.exit(main())
