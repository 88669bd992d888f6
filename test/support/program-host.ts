import { nodeRedisPorts } from '../../redis/node-ports.ts'
import { programRunnerOf } from '../../redis/program.ts'
import { ProgramHost } from '../../redis/program-host.ts'

/** A host for tests that run programs and do not care which scripts it knows. */
export const host = new ProgramHost(nodeRedisPorts)
export const runProgram = programRunnerOf(host)
