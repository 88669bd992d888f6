/**
 * The entry point of the bundle that scripts/bundle-commands.mjs builds. It runs one of `CLUSTER_COMMANDS`.
 */
import { CLUSTER_COMMANDS, loaderOf } from './cluster-commands.ts'
import { runCommandLine } from './command-line.ts'

// Do not use a top-level `await`: the command's chunk may import this chunk, which would deadlock.
void loaderOf(process.argv[2] ?? '', CLUSTER_COMMANDS)?.().then((command) => runCommandLine([command]))
