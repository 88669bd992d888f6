import type { LabOptions } from '../../../learn/page/serve/open-lab.ts'
import { numberOr } from '../../options/option-kinds.ts'
import { interrupted, note, say } from '../../output/print.ts'

export const portOption = {
  port: numberOr(8300, 'Port of the page on 127.0.0.1; 0 takes a free one'),
} as const

/** Serves a page until Ctrl-C. */
export async function servePage(options: LabOptions): Promise<void> {
  const { openLab } = await import('../../../learn/page/serve/open-lab.ts')
  const lab = await openLab(options).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'EADDRINUSE') throw error
    throw new Error(`port ${options.port} is taken; --port names another, 0 any that is free`, {
      cause: error,
    })
  })
  say(lab.url)
  note('The page is served until Ctrl-C.')
  await interrupted()
  await lab.close()
}
