import { useState } from 'preact/hooks'
import { Dialog } from '../parts/dialog.tsx'
import { showsBoard, usePageStore } from '../run/page-store.ts'
import { shareableUrlFragment } from '../run/url-sync.ts'

async function copy(text: string, fallbackArea: HTMLTextAreaElement | null): Promise<boolean> {
  try {
    await navigator.clipboard.writeText(text)
    return true
  } catch {
    // The browser may lack the Clipboard API or deny its use, for example on a page served without HTTPS.
    fallbackArea?.select()
    return document.execCommand('copy')
  }
}

function save(text: string, name: string): void {
  const anchor = document.createElement('a')
  anchor.href = URL.createObjectURL(new Blob([text], { type: 'text/plain' }))
  anchor.download = name
  anchor.click()
  URL.revokeObjectURL(anchor.href)
}

/** Offers the run as a link, and as a scenario that the test suite can run. */
export function ShareDialog({ onClose }: { readonly onClose: () => void }) {
  const page = usePageStore()
  const [copyStatus, setCopyStatus] = useState('')
  const board = showsBoard(page.state) ? page.player.board : null
  // A `file:` URL would not work on another computer.
  const isFile = location.protocol === 'file:'
  const link = `${isFile ? '' : location.href.replace(/#.*/, '')}#${shareableUrlFragment(page)}`
  const scenario = board?.toScenario() ?? ''
  const onCopy = async (event: Event, text: string) => {
    const area = (event.currentTarget as HTMLElement).closest('section')?.querySelector('textarea') ?? null
    setCopyStatus((await copy(text, area)) ? 'copied' : 'press Ctrl+C to copy what is selected')
  }
  return (
    <Dialog title="Share this run" onClose={onClose}>
      <section>
        <p>This link opens exactly what you see now.</p>
        {isFile && (
          <p>
            You have opened this page from your disk, so the link has no address. Add it to the address of the
            page, on any computer that has the page.
          </p>
        )}
        <textarea readOnly rows={3} value={link} aria-label="link to this run" />
        <p class="dialog-buttons">
          <button type="button" class="primary" onClick={(event) => void onCopy(event, link)}>
            Copy the link
          </button>
        </p>
      </section>
      <section hidden={board === null}>
        <p>As a scenario:</p>
        <textarea readOnly rows={10} value={scenario} aria-label="scenario" />
        <p class="dialog-buttons">
          <button type="button" onClick={(event) => void onCopy(event, scenario)}>
            Copy it
          </button>
          <button type="button" onClick={() => save(scenario, 'run.scenario.txt')}>
            Save it
          </button>
        </p>
      </section>
      <p class="hint">
        <span role="status">{copyStatus}</span>{' '}
        {board !== null && (
          <>
            Hash of the whole run: <code class="hash">{board.hash}</code>
          </>
        )}
      </p>
    </Dialog>
  )
}
