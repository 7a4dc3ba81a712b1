import ExecutorProgram

runExecutor(Array(CommandLine.arguments.dropFirst()))
