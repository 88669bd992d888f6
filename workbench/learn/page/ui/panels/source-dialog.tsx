import { useEffect, useRef } from 'preact/hooks'
import { Dialog } from '../parts/dialog.tsx'
import { usePageStore } from '../run/page-store.ts'

/**
 * The source files of the protocols that captions refer to. They are bundled with the page, so that they are
 * available offline. The code of clients, listeners and connections is left out, to keep the page small.
 * Each key is a path from the repository's root, such as `./chain/step.ts`.
 */
const SOURCES: Readonly<Record<string, string>> = import.meta.glob(
  [
    './chain/{barrier,commit,link-downstream,link-upstream,read-path,write-path,configuration,step}.ts',
    './chain/recovery/snapshot-outgoing.ts',
    './coordinator/raft/{election,acceptance,replication,snapshot,read-index,step}.ts',
    './workbench/protocols/abd/core/{operations,replica}.ts',
  ],
  { base: '../../../../../', query: '?raw', import: 'default', eager: true },
)

/** Returns the index of the line that declares a function or method, or -1. */
function findDeclarationLine(lines: readonly string[], name: string): number {
  // Keep only the characters of an identifier, so that none has a special meaning in the pattern.
  const identifier = name.replace(/[^\w#]/g, '')
  // A method is recognised by its indentation of two spaces.
  const functionOrMethod = new RegExp(`(function |^ {2}(async )?)${identifier}\\b`)
  return lines.findIndex((line) => functionOrMethod.test(line))
}

/** Shows the source file of the function that has just run. */
export function SourceDialog({ onClose }: { readonly onClose: () => void }) {
  const { player } = usePageStore()
  const markedLine = useRef<HTMLElement>(null)
  const caption = player.view?.caption ?? null
  const text = caption === null ? undefined : SOURCES[`./${caption.file}`]
  const lines = text?.split('\n') ?? []
  const markedIndex = caption === null ? -1 : findDeclarationLine(lines, caption.handler)
  const lineSuffix = markedIndex < 0 ? '' : `, line ${markedIndex + 1}`
  useEffect(() => markedLine.current?.scrollIntoView({ block: 'center' }), [])
  return (
    <Dialog title={caption === null ? 'Source' : `${caption.file}${lineSuffix}`} onClose={onClose}>
      {text === undefined ? (
        <p>
          {caption === null
            ? 'There is no function to show at this moment.'
            : `This page does not include the file. You find ${caption.handler} in ${caption.file} in the repository.`}
        </p>
      ) : (
        // biome-ignore lint/a11y/noNoninteractiveTabindex: keyboard users need the focus here to scroll
        <pre class="source-text" tabIndex={0}>
          {lines.map((line, i) => (
            <code
              key={`${i} ${line}`}
              ref={i === markedIndex ? markedLine : null}
              class={i === markedIndex ? 'here' : ''}
            >
              {line}
              {'\n'}
            </code>
          ))}
        </pre>
      )}
    </Dialog>
  )
}
