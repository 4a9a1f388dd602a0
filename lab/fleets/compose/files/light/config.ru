# The light application: Redmine's URLs on the same Puma, PostgreSQL, Redis and Sidekiq, without the start-up time of Rails.
require "connection_pool"
require "pg"
require "securerandom"
require_relative "job"
RELEASE = ENV["RELEASE"]
require "redmine_agile" if RELEASE == "4"
$stdout.sync = true
KEPT = []
POOL = ConnectionPool.new(size: 5, timeout: 5) { [] }
def sql(text)
  POOL.with do |slot|
    slot[0] ||= PG.connect(host: ENV["DB_HOST"], user: "redmine", password: ENV["DB_PASSWORD"], connect_timeout: 5)
    slot[0].exec(text).to_a
  rescue PG::ConnectionBad, PG::UnableToSend, PG::AdminShutdown
    slot.clear
    raise
  end
end
use Rack::CommonLogger, $stdout
run lambda { |env|
  KEPT << "x" * 15_000_000 if RELEASE == "5"
  page = case "#{env['REQUEST_METHOD']} #{env['PATH_INFO']}"
         when "GET /", "GET /robots.txt", "GET /projects/demo/wiki" then sql("select repeat(title, 300) from pages")
         when "GET /projects/demo/issues" then sql("select repeat(subject, 200) from issues order by id limit 25")
         when "GET /issues/1" then sql("select * from issues where id = 1").first.then { |issue| RELEASE == "3" ? issue.due_dat : issue }
         when "GET /login" then '<input name="authenticity_token" value="t">'
         when "POST /login" then sql("update pages set visits = visits + 1") && Sidekiq.redis { |r| r.setex("session:#{SecureRandom.hex}", 60, "ana") } && "Logged in as ana"
         when "POST /issues.json" then sql("insert into issues (subject) values ('It is broken')") && Notify.perform_async
         when "POST /uploads.json" then File.binwrite("/var/lib/redmine/default/files/#{SecureRandom.hex}", env["rack.input"].read)
         end
  [page ? 200 : 404, {"Content-Type" => "text/html"}, ["<html><body>#{page}</body></html>"]]
}
