/** The program that runs a student's JavaScript module as one replica. Its argument is the module's path. */
import { createInterface } from 'node:readline'
import { pathToFileURL } from 'node:url'
import { adaptModuleToLineProtocol, detectLabNumber, type StudentModuleExports } from './module-replica.ts'

// Write synchronously. Otherwise Node buffers output when a pipe is full, and the grader would attribute that
// output to the wrong step.
for (const stream of [process.stdout, process.stderr])
  (stream as { _handle?: { setBlocking?(blocks: boolean): void } })._handle?.setBlocking?.(true)

const toGrader = process.stdout.write.bind(process.stdout)
const write = (line: string) => void toGrader(`${line}\n`)
// Send the student's console output to standard error. Standard output is reserved for the replica's messages
// to the grader.
Object.assign(console, new console.Console({ stdout: process.stderr, colorMode: false }))
process.stdout.write = process.stderr.write.bind(process.stderr)

// Do not catch errors here. Node prints the faulty source line only for an uncaught error.
const student = (await import(pathToFileURL(process.argv[2] ?? '').href)) as StudentModuleExports
try {
  write(JSON.stringify({ type: 'hello', lab: detectLabNumber(student) }))
  createInterface({ input: process.stdin }).on('line', adaptModuleToLineProtocol(student, write))
} catch (error) {
  write(JSON.stringify({ type: 'error', text: `cannot be graded: ${(error as Error).message}` }))
}
