import { execFile } from 'node:child_process'

/**
 * Runs a system program until it exits.
 *
 * @param input - what the program reads from its standard input.
 * @returns its output.
 * @throws if the program fails. The message includes its error output.
 */
export function runSystemCommand(program: string, args: readonly string[], input = ''): Promise<string> {
  return new Promise((resolve, reject) => {
    const child = execFile(program, args, { encoding: 'utf8', timeout: 20_000 }, (error, stdout, stderr) => {
      if (error === null) return resolve(stdout)
      const complaint = stderr.trim().split('\n')[0] ?? ''
      reject(
        new Error(`${program} ${args.join(' ')}: ${complaint === '' ? error.message : complaint}`, {
          cause: error,
        }),
      )
    })
    // A program may end before it has read its input. Its exit status then says whether it has failed.
    child.stdin?.on('error', () => {}).end(input)
  })
}
