import { Dialog } from '../parts/dialog.tsx'

const KEYS: readonly (readonly [string, string])[] = [
  ['→, Page Down', 'play to the next stop (press again to jump there); after the last one, the next slide'],
  ['←, Page Up', 'the stop before'],
  ['n', 'the next slide, also from a live run of Raft, which has no last stop'],
  ['Space', 'play to the next stop, or pause; after Tab, use the selected control'],
  ['.', 'step: the next event that matters'],
  ['[ and ]', 'slower and faster'],
  ['r, d, e', 'run to the next reconfiguration, dirty read, election'],
  ['f', 'full screen, for a lecture'],
  ['i', 'show or hide the details'],
  ['Tab, then Enter', 'select the next message or process; keep a message selected'],
  ['Escape', 'end the selection, or close what is open'],
  ['?', 'this list'],
]

export function ShortcutsDialog({ onClose }: { readonly onClose: () => void }) {
  return (
    <Dialog title="Keys" onClose={onClose}>
      <dl class="keys-list">
        {KEYS.map(([key, text]) => (
          <div key={key}>
            <dt>
              <kbd>{key}</kbd>
            </dt>
            <dd>{text}</dd>
          </div>
        ))}
      </dl>
    </Dialog>
  )
}
