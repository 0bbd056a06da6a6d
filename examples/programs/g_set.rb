# A grow-only set for Maelstrom's `g-set` workload. Nodes periodically send each other all their elements.
require 'json'
require 'set'

node, others, elements, lock = nil, [], Set.new, Mutex.new
$stdout.sync = true
send = ->(dest, body) { puts JSON.generate(src: node, dest: dest, body: body) }

Thread.new do
  loop do
    sleep 0.3
    lock.synchronize { others.each { |other| send.(other, type: 'merge', elements: elements.to_a) } }
  end
end

$stdin.each_line do |line|
  message = JSON.parse(line)
  body = message['body']
  lock.synchronize do
    answer = { type: "#{body['type']}_ok", in_reply_to: body['msg_id'] }
    case body['type']
    when 'init' then node, others = body['node_id'], body['node_ids'] - [body['node_id']]
    when 'add' then elements << body['element']
    when 'read' then answer[:value] = elements.to_a
    when 'merge' then elements.merge(body['elements'])
    end
    send.(message['src'], answer) if body['msg_id']
  end
end
