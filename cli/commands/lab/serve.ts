import type { LabServerOptions } from '../../../learn/page/serve/open-lab.ts'
import { numberOptionWithDefault } from '../../options/option-kinds.ts'
import { printToStderr, printToStdout, waitForInterrupt } from '../../output/print.ts'

export const labPortOption = {
  port: numberOptionWithDefault(8300, 'Port of the page on 127.0.0.1; 0 takes a free one'),
} as const

/** Serves a page until Ctrl-C. */
export async function serveLabPageUntilInterrupt(options: LabServerOptions): Promise<void> {
  const { startLabServer } = await import('../../../learn/page/serve/open-lab.ts')
  const lab = await startLabServer(options).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'EADDRINUSE') throw error
    throw new Error(`port ${options.port} is taken; --port names another, 0 any that is free`, {
      cause: error,
    })
  })
  printToStdout(lab.url)
  printToStderr('The page is served until Ctrl-C.')
  await waitForInterrupt()
  await lab.close()
}
